package images

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxReason bounds what an error repeats of a registry's answer, in bytes.
const maxReason = 1000

// reason is what the runtime says, fit for a log: on one line, without the secrets that URLs carry, and without what differs from
// try to try although the cause is the same.
func reason(err error, secrets ...string) string {
	text := sanitize.OneLine(status.Convert(err).Message())
	text = address.ReplaceAllStringFunc(text, withoutSecrets)
	text = query.ReplaceAllString(text, "")
	text = bearer.ReplaceAllString(text, "$1 …")
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "…")
	}
	for _, changing := range changes {
		text = changing.what.ReplaceAllString(text, changing.by)
	}
	return sanitize.Middle(text, maxReason)
}

var (
	address = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>]+`)
	query   = regexp.MustCompile(`\?[^\s"'<>?]*=[^\s"'<>]*`) // of a path without its host
	bearer  = regexp.MustCompile(`(?i)\b(bearer|basic) [A-Za-z0-9._~+/=-]{8,}`)
)

// withoutSecrets takes user and password, query and fragment off a URL. What follows the URL in a sentence stays.
func withoutSecrets(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	end := ""
	if i := strings.IndexAny(rest, "?#"); i >= 0 {
		if last := rest[len(rest)-1]; strings.IndexByte(":,;.)", last) >= 0 {
			end = string(last)
		}
		rest = rest[:i]
	}
	for i := len(rest) - 1; i >= 0; i-- { // a password may hold an @, and even a /
		if rest[i] == '@' && !strings.HasPrefix(rest[i:], "@sha256:") && !strings.HasPrefix(rest[i:], "@sha512:") {
			rest = rest[i+1:]
			break
		}
	}
	return scheme + "://" + rest + end
}

// changes are what differs between two tries: the port that this machine calls from, which of a registry's addresses is tried, which
// layer fails first, clocks, identifiers of requests, and whether gRPC waited. A proxy's address stays: it is what has to be mended.
var changes = []struct {
	what *regexp.Regexp
	by   string
}{
	{regexp.MustCompile(`^latest balancer error: `), ""},
	{regexp.MustCompile(`^connection error: desc = "transport: Error while dialing: (.*)"$`), "$1"},
	{regexp.MustCompile(`\b(tcp|udp)([46]?) \S+->`), "$1$2 "},
	{regexp.MustCompile(`(proxyconnect tcp: dial tcp) (\S+): `), "$1 at $2: "},
	{regexp.MustCompile(`\bdial tcp[46]? [^\s:]\S*:\d+: `), "dial tcp: "},
	{regexp.MustCompile(`/blobs/sha(256|512):[0-9a-f]+`), "/blobs/…"},
	{regexp.MustCompile(`layer-sha(256|512):[0-9a-f]+`), "a layer"},
	{regexp.MustCompile(`locked for \S+( \(since [^)]*\))?`), "locked"},
	{regexp.MustCompile(`current time \S+`), "the current time"},
	{regexp.MustCompile(`\b[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\b`), "…"},
}
