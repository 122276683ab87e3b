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

// APIVersion and PayloadKind identify a notification. Fields may be added; none is removed or changes its meaning.
const (
	APIVersion  = "perch/v1alpha1"
	PayloadKind = "Notification"
)

// Payload is what format json posts:
//
//	{
//	  "apiVersion": "perch/v1alpha1",
//	  "kind": "Notification",
//	  "node": "cp-1",
//	  "id": "5d0c…",                          the same if it is told twice
//	  "event": "RolledBack",                  one of Kinds
//	  "time": "2026-03-01T10:00:00Z",         when it happened
//	  "reason": "below-minimum",              of Refused: as in perch_refusals_total, or guard:NAME, image, secret, taken-back; of Warning: its kind
//	  "message": "…",                         for a person, up to 1500 bytes
//	  "revision": {"digest": "…", "commit": "…", "subject": "…", "author": "…"},    that it is about
//	  "confirmed": {"digest": "…", "commit": "…", "subject": "…", "author": "…"}    that the node runs
//	}
//
// What is empty is left out. The request's headers are Content-Type, User-Agent, X-Perch-Event and X-Perch-Delivery, which repeat
// event and id, with bearerTokenFile Authorization, and with secretFile X-Hub-Signature-256: sha256= and the HMAC of the
// body in hex, as GitHub signs its webhooks. Any answer of 200 to 299 says that it has arrived.
type Payload struct {
	APIVersion  string `json:"apiVersion"`
	PayloadKind string `json:"kind"`
	Node        string `json:"node"`
	Event
}

// formats encode an event as JSON.
var formats = map[string]func(node string, e Event) any{
	"json": func(node string, e Event) any { return Payload{APIVersion, PayloadKind, node, e} },
	// That of Slack's incoming webhooks, which Mattermost, Rocket.Chat, Google Chat and others understand, too.
	"slack": func(node string, e Event) any { return map[string]string{"text": slackText(node, e)} },
}

// The characters that Slack gives a meaning: https://docs.slack.dev/messaging/formatting-message-text
var escape = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// Discord's mentions, which count in the middle of a word, too.
var mention = regexp.MustCompile(`^@(everyone|here)`)

// withoutMentions keeps text of others, such as a commit's subject, from notifying people. Slack mentions by <!channel>. Mattermost,
// Rocket.Chat, Discord and Matrix mention by @channel, @all, @room or @name: such an @ gets a space without width behind it, where a name
// ends for all of them (mattermost: server/channels/app/mention_parser_standard.go). An address such as git@git.example.com stays whole, so
// that it can be copied.
func withoutMentions(text string) string {
	text = escape.Replace(text)
	var b strings.Builder
	before := ' '
	for i, r := range text {
		b.WriteRune(r)
		if r == '@' && (!unicode.IsLetter(before) && !unicode.IsNumber(before) || mention.MatchString(text[i:])) {
			b.WriteRune('\u200b')
		}
		before = r
	}
	return b.String()
}

var sentences = map[Kind]string{
	Confirmed:  "runs another revision",
	RolledBack: "has rolled a revision back",
	Degraded:   "is unhealthy, also with its last good revision",
	Recovered:  "is not degraded any more",
	Refused:    "does not run what Git names; nothing was changed",
	Stale:      "has not seen a commit that it accepts for too long",
	Warning:    "needs attention",
}

func slackText(node string, e Event) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%s*: node %s %s", e.Kind, withoutMentions(node), sentences[e.Kind])
	if e.Reason != "" {
		fmt.Fprintf(&b, " (%s)", withoutMentions(e.Reason))
	}
	if r := e.Revision; r != nil && r.Commit != "" {
		fmt.Fprintf(&b, "\ncommit %s %s", sanitize.Hash(r.Commit), withoutMentions(r.Subject))
	}
	if e.Message != "" {
		fmt.Fprintf(&b, "\n%s", withoutMentions(e.Message))
	}
	return b.String()
}

// body never fails: JSON can encode every field.
func body(format, node string, e Event) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false) // it is for no page
	if err := encoder.Encode(formats[format](node, e)); err != nil {
		panic("encode a notification: " + err.Error())
	}
	return bytes.TrimSpace(b.Bytes())
}
