// Package fakes provides minimal fakes of a kubelet, an API server, etcd and a Git server, for tests that run in
// virtual time (testing/synctest). The end-to-end tests verify the modeled behavior on real nodes.
package fakes
