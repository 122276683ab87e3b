//go:build e2e

package node

import (
	"os"
	"runtime"
	"testing"
)

// first is for what is to be done on the first thread of this process, which does not end before it.
var first = make(chan func())

func init() { runtime.LockOSThread() } // or another goroutine has it

func TestMain(m *testing.M) {
	if os.Getenv(doomed) != "" {
		os.Exit(beDoomed())
	}
	go func() { os.Exit(m.Run()) }()
	for work := range first {
		work()
	}
}
