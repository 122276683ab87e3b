package terminal

import (
	"fmt"
	"strings"
)

// Reason is a message about a Pod or a node.
type Reason struct {
	// Subject is the name of the Pod or node.
	Subject string
	Message string
}

// SummarizeReasons returns each distinct message once, prefixed with its first subject and the number of other
// subjects. It skips empty messages.
func SummarizeReasons(reasons []Reason) []string {
	var messages []string
	subjects := map[string][]string{}
	for _, r := range reasons {
		if r.Message != "" && subjects[r.Message] == nil {
			messages = append(messages, r.Message)
		}
		subjects[r.Message] = append(subjects[r.Message], r.Subject)
	}
	for i, message := range messages {
		prefix := subjects[message][0]
		if others := len(subjects[message]) - 1; others > 0 {
			prefix = fmt.Sprintf("%s and %d more", prefix, others)
		}
		if !strings.HasPrefix(message, "pod "+prefix) {
			messages[i] = prefix + ": " + message
		}
	}
	return messages
}
