package gitsrc

import "strings"

// parseBarrierLines sets the fields that describe the barriers and cancellations in a message. The lines may be indented, and
// may be anywhere after the subject, because Git hosts quote and extend the messages of the commits that they squash.
func (c *GraphCommit) parseBarrierLines(message string) {
	message, _, _ = strings.Cut(message[:min(len(message), maxTrailerMessageBytes)], "\x00")
	for i, line := range splitMessageLines(message) {
		line = strings.Trim(line, whitespace)
		key, value := parseTrailer(line)
		value = strings.ToLower(strings.Trim(value, whitespace))
		isCancellation := strings.EqualFold(key, "Cancel-Barrier")
		switch reverted := revertPattern.FindStringSubmatch(line); {
		case reverted != nil:
			c.Cancels = append(c.Cancels, reverted[1])
		case i > 0 && strings.EqualFold(key, "Barrier") && value == "true":
			c.BarrierLines++
		case i > 0 && isCancellation && hashPrefixPattern.MatchString(value):
			c.Cancels = append(c.Cancels, hashPrefixPattern.FindString(value))
			c.CancelTrailers = append(c.CancelTrailers, hashPrefixPattern.FindString(value))
		case isCancellation:
			c.HasMalformedCancellation = true
		}
	}
}
