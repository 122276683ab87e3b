// Package clusterpolicy shows on a real API server that examples/cluster lets agents and operators do what they have to, and nothing
// else: a table of attempts, and for each clause of the manifests that some attempt comes out otherwise without it. Its tests need
// what `make components` builds, but neither root nor a kubelet.
package clusterpolicy
