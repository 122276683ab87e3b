package gitsrc

import "strings"

// parseBarrierLines returns the values of GraphCommit.BarrierLines and Cancels for a message. The lines may be indented, and
// may be anywhere after the subject, because Git hosts quote and extend the messages of the commits that they squash.
func parseBarrierLines(message string) (barriers int, cancels []string) {
	message, _, _ = strings.Cut(message[:min(len(message), maxTrailerMessageBytes)], "\x00")
	for i, line := range splitMessageLines(message) {
		line = strings.Trim(line, whitespace)
		key, value := parseTrailer(line)
		value = strings.ToLower(strings.Trim(value, whitespace))
		switch reverted := revertPattern.FindStringSubmatch(line); {
		case reverted != nil:
			cancels = append(cancels, reverted[1])
		case i == 0:
		case strings.EqualFold(key, "Barrier") && value == "true":
			barriers++
		case strings.EqualFold(key, "Cancel-Barrier") && hashPrefixPattern.MatchString(value):
			cancels = append(cancels, hashPrefixPattern.FindString(value))
		}
	}
	return barriers, cancels
}
