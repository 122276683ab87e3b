//go:build hang

package assembly

import "os"

// This build is for the test of the watchdog alone. Its loop hangs in the middle of a change while the file that PERCH_TEST_HANG
// names exists. Its watchdog is faster, so that the test does not take minutes.

const hurry = 12

func mayHang() {
	if _, err := os.Stat(os.Getenv("PERCH_TEST_HANG")); err == nil {
		select {}
	}
}
