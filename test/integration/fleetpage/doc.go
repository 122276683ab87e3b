// Package fleetpage looks at the page of `perch fleet serve` with a real browser, while agents' own code writes into a real API server. Its
// tests need what `make components` builds, and chromium, but neither root nor a kubelet.
package fleetpage
