package health

import (
	"fmt"
	"strings"
	"unicode"
)

// alert reports a problem that needs an operator, at most once. Messages that differ only in digits are treated as
// duplicates, because they may contain a timestamp or an age.
func (n *Node) alert(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	key := strings.Join(strings.FieldsFunc(message, unicode.IsDigit), "")
	if _, isDuplicate := n.alerted.LoadOrStore(key, true); !isDuplicate && n.config.Alert != nil {
		n.config.Alert(message)
	}
}
