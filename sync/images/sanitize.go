package images

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxReasonBytes limits how much of a registry's response is included in an error.
const maxReasonBytes = 1000

// sanitizeError returns a runtime error as a single line that is safe to log. It removes credentials, and details that
// vary between attempts with the same cause.
func sanitizeError(err error, secrets ...string) string {
	text := sanitize.OneLine(status.Convert(err).Message())
	text = sanitize.URLsInText(text, "")
	text = queryPattern.ReplaceAllString(text, "")
	text = authHeaderPattern.ReplaceAllString(text, "$1 …")
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "…")
	}
	for _, rule := range normalizations {
		text = rule.pattern.ReplaceAllString(text, rule.replacement)
	}
	return sanitize.TruncateMiddle(text, maxReasonBytes)
}

var (
	// queryPattern matches the query of a path that appears without its host.
	queryPattern      = regexp.MustCompile(`\?[^\s"'<>?]*=[^\s"'<>]*`)
	authHeaderPattern = regexp.MustCompile(`(?i)\b(bearer|basic) [A-Za-z0-9._~+/=-]{8,}`)
)

// normalizations remove the details that vary between attempts: source ports, the registry address that was tried, the
// layer that failed first, timestamps, request IDs, and whether gRPC waited for the connection. A proxy's address is
// kept, because the operator needs it to fix the problem.
var normalizations = []struct {
	pattern     *regexp.Regexp
	replacement string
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
