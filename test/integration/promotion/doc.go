// Package promotion takes changes through the two clusters of examples/monorepo, with real API servers and real agents. Its
// test needs what `make components` builds, but neither root nor a kubelet.
package promotion
