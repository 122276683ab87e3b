package checks

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestNode_WarnsAboutPlainHTTP(t *testing.T) {
	const mirrors = "mirrors: [{url: 'git@git.test:fleet'}, {url: 'http://mirror.test/fleet'}]"
	for _, test := range []struct{ config, want string }{
		{"source: {url: 'http://git.test/fleet'}", "source.url uses plain HTTP"},
		{"source: {url: 'HTTP://hunter2@192.0.2.1:8000/fleet', verify: {mode: none}}", "answer at 192.0.2.1:8000 is root"},
		{"source: {url: 'http://localhost.test/fleet'}", "source.url"},
		{"source: {url: 'https://git.test/fleet', " + mirrors + "}", "source.mirrors[1].url"},
		{"backup: {destinations: [{directory: /srv}, {s3: {url: 'http://s3.test/bucket'}}]}", "backup.destinations[1].s3.url"},
		{"source: {url: 'http://git.test/fleet', verify: {mode: required}, " + mirrors + "}", ""},
		{"source: {url: 'http://localhost:3000/fleet', mirrors: [{url: 'http://[::1]/fleet'}, {url: /srv/fleet}]}", ""},
		{"backup: {destinations: [{s3: {url: 'http://127.0.0.1:9000/bucket'}}, {s3: {url: 'https://s3.test/bucket'}}]}", ""},
	} {
		t.Run(test.config, func(t *testing.T) {
			var n Node
			if err := yaml.UnmarshalStrict([]byte(test.config), &n.Config); err != nil {
				t.Fatal(err)
			}
			var warnings string
			for _, result := range n.Run(t.Context(), NameSignature, "backups") {
				if result.Status == Warn {
					warnings += result.Message
				} else if result.Status != Skip {
					t.Errorf("got %+v, want a warning at most", result)
				}
			}
			if !strings.Contains(warnings, test.want) || (warnings == "") != (test.want == "") || strings.Contains(warnings, "hunter2") {
				t.Errorf("got the warnings %q, want %q", warnings, test.want)
			}
		})
	}
}
