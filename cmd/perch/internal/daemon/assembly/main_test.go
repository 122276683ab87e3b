package assembly

import (
	"net"
	"testing"
)

// TestMain makes the first lookup of the process. That creates a global channel, which no other test could use if it
// belonged to a synctest bubble (resolverConfig.init in net/dnsclient_unix.go).
func TestMain(m *testing.M) {
	_, _ = net.LookupHost("localhost") // Only the side effect matters.
	m.Run()
}
