package images

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestReasonsHoldNoSecrets(t *testing.T) {
	for _, c := range []struct{ said, want string }{
		{`Head "https://user:hunter2@r.test/v2/e/manifests/1": EOF`, `Head "https://r.test/v2/e/manifests/1": EOF`},
		{`Get "https://user:hun/t@er2@r.test/v2/": EOF`, `Get "https://r.test/v2/": EOF`},
		{`Get "https://cdn.test/x?X-Amz-Signature=hunter2&X-Amz-Date=1": EOF`, `Get "https://cdn.test/x": EOF`},
		{`unexpected status from GET request to https://auth.test/token?account=a@b&password=hunter2: 401 Unauthorized`,
			`unexpected status from GET request to https://auth.test/token: 401 Unauthorized`},
		{`redirected to /v2/x?token=hunter2 twice`, `redirected to /v2/x twice`},
		{`see https://r.test/#hunter2, please`, `see https://r.test/, please`},
		{`sent Authorization: Basic aHVudGVyMg==hunter2`, `sent Authorization: Basic …`},
		{`sent "Bearer hunter2.hunter2-hunter2"`, `sent "Bearer …"`},
		{`login as node with hunter2 failed`, `login as node with … failed`},
		{`docker://r.test/e@sha256:0123: not found`, `docker://r.test/e@sha256:0123: not found`},
	} {
		got := sanitizeError(status.Error(codes.Unknown, c.said), "hunter2")
		if got != c.want {
			t.Errorf("%s\ngot  %s\nwant %s", c.said, got, c.want)
		}
		if alone := sanitizeError(errors.New(c.said)); !strings.Contains(c.said, "login as") && strings.Contains(alone, "hunter2") {
			t.Errorf("without knowing the secret: %s", alone)
		}
	}
}

func TestTheSameCauseReadsTheSame(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{`read tcp 10.0.0.1:45678->10.0.0.2:443: read: connection reset by peer`, `read tcp 10.0.0.1:45679->10.0.0.2:443: read: connection reset by peer`,
			`read tcp 10.0.0.2:443: read: connection reset by peer`},
		{`lookup r.test on 10.0.0.2:53: read udp 10.0.0.1:3456->10.0.0.2:53: i/o timeout`, `lookup r.test on 10.0.0.2:53: read udp 10.0.0.1:4567->10.0.0.2:53: i/o timeout`,
			`lookup r.test on 10.0.0.2:53: read udp 10.0.0.2:53: i/o timeout`},
		{`Head "https://r.test/v2/": dial tcp 10.0.0.2:443: i/o timeout`, `Head "https://r.test/v2/": dial tcp [2001:db8::1]:443: i/o timeout`,
			`Head "https://r.test/v2/": dial tcp: i/o timeout`},
		{`proxyconnect tcp: dial tcp 10.0.0.3:3128: connect: connection refused`, `proxyconnect tcp: dial tcp 10.0.0.3:3128: connect: connection refused`,
			`proxyconnect tcp: dial tcp at 10.0.0.3:3128: connect: connection refused`},
		{`GET request to https://r.test/v2/e/blobs/sha256:00aa: 500`, `GET request to https://r.test/v2/e/blobs/sha256:11bb: 500`, `GET request to https://r.test/v2/e/blobs/…: 500`},
		{`ref layer-sha256:00aa locked for 1m2.5s (since 2026-01-02 03:04:05 +0000 UTC): unavailable`, `ref layer-sha256:11bb locked for 200ms (since 2026-01-02 03:04:06 +0000 UTC): unavailable`,
			`ref a layer locked: unavailable`},
		{`x509: certificate has expired or is not yet valid: current time 2026-01-02T03:04:05Z is after 2025-01-02T03:04:05Z`,
			`x509: certificate has expired or is not yet valid: current time 2026-01-02T03:05:05Z is after 2025-01-02T03:04:05Z`,
			`x509: certificate has expired or is not yet valid: the current time is after 2025-01-02T03:04:05Z`},
		{`request 3b241101-e2bb-4255-8caf-4136c566a962 failed`, `request 7c9e6679-7425-40de-944b-e07fc1f90ae7 failed`, `request … failed`},
		{`connection error: desc = "transport: Error while dialing: dial unix /s: connect: no such file or directory"`,
			`latest balancer error: connection error: desc = "transport: Error while dialing: dial unix /s: connect: no such file or directory"`,
			`dial unix /s: connect: no such file or directory`},
		{"a\n\tb", "a b", "a b"},
	} {
		for _, said := range []string{c.first, c.second} {
			if got := sanitizeError(status.Error(codes.Unknown, said)); got != c.want {
				t.Errorf("%s\ngot  %s\nwant %s", said, got, c.want)
			}
		}
	}
}

func TestALongAnswerIsCutBetweenLetters(t *testing.T) {
	if got := sanitizeError(errors.New("a" + strings.Repeat("é", maxReasonBytes) + "why")); len(got) > maxReasonBytes || !strings.Contains(got, "é … é") || !strings.HasSuffix(got, "éwhy") {
		t.Errorf("%d bytes: %s", len(got), got)
	}
}
