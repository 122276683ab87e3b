// Package fleetcommands shows on a real API server that what an operator does with `perch fleet` is what the agents keep to. Its tests need
// what `make components` builds, but neither root nor a kubelet.
package fleetcommands
