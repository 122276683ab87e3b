// Package fleetreport shows that a real API server takes what sync/fleet reports, from the credential that a kubelet has. Its tests
// need what `make components` builds, but neither root nor a kubelet.
package fleetreport
