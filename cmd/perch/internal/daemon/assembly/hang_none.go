//go:build !hang

package assembly

// hurry is how much faster the watchdog is; see hang.go.
const hurry = 1

func mayHang() {}
