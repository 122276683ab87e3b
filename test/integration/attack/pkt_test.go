package attack

import (
	"bytes"
	"fmt"
)

// pkt is one pkt-line (gitprotocol-common(5)).
func pkt(payload string) []byte { return fmt.Appendf(nil, "%04x%s", len(payload)+4, payload) }

const flush = "0000"

// sideband wraps data for a channel: 1 is the pack, 2 progress, 3 an error.
func sideband(channel byte, data []byte) []byte {
	var b bytes.Buffer
	for len(data) > 0 {
		n := min(len(data), 65515)
		b.Write(pkt(string(channel) + string(data[:n])))
		data = data[n:]
	}
	return b.Bytes()
}
