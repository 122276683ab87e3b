package health

import (
	"fmt"
	"strings"
	"unicode"
)

// alert reports a problem that only a person can repair, once. Messages that differ only in digits count as the same: they may contain a time or an age.
func (n *Node) alert(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	thing := strings.Join(strings.FieldsFunc(message, unicode.IsDigit), "")
	if _, known := n.alerted.LoadOrStore(thing, true); !known && n.config.Alert != nil {
		n.config.Alert(message)
	}
}
