package notify

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// APIVersion and PayloadKind identify the payload schema. Fields may be added, but are never removed or redefined.
const (
	APIVersion  = "perch/v1alpha1"
	PayloadKind = "Notification"
)

// Payload is the request body for the json format:
//
//	{
//	  "apiVersion": "perch/v1alpha1",
//	  "kind": "Notification",
//	  "cluster": "production",
//	  "node": "cp-1",
//	  "id": "5d0c…",
//	  "event": "RolledBack",
//	  "time": "2026-03-01T10:00:00Z",
//	  "reason": "below-minimum",
//	  "message": "…",
//	  "revision": {"digest": "…", "commit": "…", "subject": "…", "author": "…"},
//	  "confirmed": {"digest": "…", "commit": "…", "subject": "…", "author": "…"}
//	}
//
// Event documents the fields, and empty fields are omitted. The message is at most 1500 bytes long. For Refused events,
// the reason is a reason label of perch_refusals_total, or guard:NAME, image, secret or taken-back.
//
// Every request has the headers Content-Type, User-Agent, X-Perch-Event (the event) and X-Perch-Delivery (the id).
// Setting bearerTokenFile adds Authorization. Setting secretFile adds X-Hub-Signature-256, which is "sha256=" followed
// by the hex-encoded HMAC of the body, as in GitHub webhooks. Any 2xx response acknowledges the delivery.
type Payload struct {
	APIVersion  string `json:"apiVersion"`
	PayloadKind string `json:"kind"`
	Cluster     string `json:"cluster,omitempty"`
	Node        string `json:"node"`
	Event
}

// formatters maps each format name to a function that builds the value to encode as JSON.
var formatters = map[string]func(cluster, node string, e Event) any{
	"json": func(cluster, node string, e Event) any { return Payload{APIVersion, PayloadKind, cluster, node, e} },
	// Mattermost, Rocket.Chat, Google Chat and others also accept Slack's incoming webhook format.
	"slack": func(cluster, node string, e Event) any {
		return map[string]string{"text": formatSlackText(cluster, node, e)}
	},
}

// slackEscaper escapes Slack's control characters. See https://docs.slack.dev/messaging/formatting-message-text.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// discordMention matches the Discord mentions that take effect even in the middle of a word.
var discordMention = regexp.MustCompile(`^@(everyone|here)`)

// escapeMentions prevents untrusted text, such as a commit subject, from mentioning users. Slack mentions have the form
// <!channel> and are escaped. Mattermost, Rocket.Chat, Discord and Matrix use @channel, @all, @room or @name, so a
// zero-width space, which ends a name in all of them, is inserted after the @ (mattermost:
// server/channels/app/mention_parser_standard.go). Addresses such as git@git.example.com are left intact so that they
// can be copied.
func escapeMentions(text string) string {
	text = slackEscaper.Replace(text)
	var b strings.Builder
	previous := ' '
	for i, r := range text {
		b.WriteRune(r)
		startsWord := !unicode.IsLetter(previous) && !unicode.IsNumber(previous)
		if r == '@' && (startsWord || discordMention.MatchString(text[i:])) {
			b.WriteRune('\u200b')
		}
		previous = r
	}
	return b.String()
}

var slackHeadlines = map[Kind]string{
	Confirmed:  "is running a new revision",
	RolledBack: "rolled back a revision",
	Degraded:   "has not recovered from a failed change",
	Recovered:  "is no longer degraded",
	Refused:    "refused the desired revision; nothing was changed",
	Stale:      "has not fetched an acceptable commit recently",
	Warning:    "needs attention",
}

func formatSlackText(cluster, node string, e Event) string {
	var b strings.Builder
	headline := slackHeadlines[e.Kind]
	if e.Kind == Degraded && e.Reason != "" {
		headline = "has a failing Pod"
	}
	sender := "node " + node
	if cluster != "" {
		sender += " of cluster " + cluster
	}
	fmt.Fprintf(&b, "*%s*: %s %s", e.Kind, escapeMentions(sender), headline)
	if e.Reason != "" {
		fmt.Fprintf(&b, " (%s)", escapeMentions(e.Reason))
	}
	if r := e.Revision; r != nil && r.Commit != "" {
		fmt.Fprintf(&b, "\ncommit %s", sanitize.ShortHash(r.Commit))
		if r.Causes.IsZero() { // Otherwise the subject may have nothing to do with the change.
			fmt.Fprintf(&b, " %s", escapeMentions(r.Subject))
		}
		for _, line := range r.Causes.Describe() {
			fmt.Fprintf(&b, "\n%s", escapeMentions(line))
		}
	}
	if e.Message != "" {
		// The host may have no Node, or the API may be down.
		commands := fmt.Sprintf("`perch status %[1]s` or `ssh -t %[1]s sudo perch status`", node)
		fmt.Fprintf(&b, "\n%s", escapeMentions(strings.ReplaceAll(e.Message, "`perch status` on the node", commands)))
	}
	return b.String()
}

// encodeBody returns the request body for an event. It cannot fail because every field can be encoded as JSON.
func encodeBody(format, cluster, node string, e Event) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false) // The body is never embedded in HTML.
	if err := encoder.Encode(formatters[format](cluster, node, e)); err != nil {
		panic("encode notification: " + err.Error())
	}
	return bytes.TrimSpace(b.Bytes())
}
