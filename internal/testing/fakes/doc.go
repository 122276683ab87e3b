// Package fakes has what surrounds an agent: a kubelet, an API server, etcd and Git, each as small as it can be, for tests in virtual time
// (testing/synctest). What a real one does that matters here is shown on the real node.
package fakes
