// Package etcdmembers shows that sync/etcd knows when a real etcd can spare a member, keeps snapshots that etcd's own tool restores, and
// knows when a member is back. It also shows that a killed etcd has all that it has acknowledged. Its tests need what `make components`
// builds, and one of them root, but no kubelet.
package etcdmembers
