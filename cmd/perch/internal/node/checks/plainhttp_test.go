package checks

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestNode_ReportsPlainHTTP(t *testing.T) {
	const mirrors = "mirrors: [{url: 'git@git.test:fleet'}, {url: 'http://mirror.test/fleet'}]"
	for _, test := range []struct{ config, want string }{
		{"source: {url: 'http://git.test/fleet'}", "FAIL source.url uses plain HTTP"},
		{"source: {url: 'http://git.test/fleet', insecureHTTP: true}", "WARN source.url uses plain HTTP"},
		{"source: {url: 'HTTP://hunter2@192.0.2.1:8000/fleet', verify: {mode: none}}", "does not use http://192.0.2.1:8000/fleet"},
		{"source: {url: 'http://localhost.test/fleet'}", "FAIL source.url"},
		{"source: {url: 'https://git.test/fleet', " + mirrors + "}", "FAIL source.mirrors[1].url"},
		{"backup: {destinations: [{directory: /srv}, {s3: {url: 'http://s3.test/bucket'}}]}", "WARN backup.destinations[1].s3.url"},
		{"source: {url: 'http://git.test/fleet', verify: {mode: required}, " + mirrors + "}", ""},
		{"source: {url: 'http://localhost:3000/fleet', mirrors: [{url: 'http://[::1]/fleet'}, {url: /srv/fleet}]}", ""},
		{"backup: {destinations: [{s3: {url: 'http://127.0.0.1:9000/bucket'}}, {s3: {url: 'https://s3.test/bucket'}}]}", ""},
	} {
		t.Run(test.config, func(t *testing.T) {
			var n Node
			if err := yaml.UnmarshalStrict([]byte(test.config), &n.Config); err != nil {
				t.Fatal(err)
			}
			n.Config.State.Dir = t.TempDir()
			var problems string
			for _, result := range n.Run(t.Context(), NameSignature, "backups") {
				if result.Status != Skip {
					problems += strings.ToUpper(string(result.Status)) + " " + result.Message
				}
			}
			if !strings.Contains(problems, test.want) || (problems == "") != (test.want == "") || strings.Contains(problems, "hunter2") {
				t.Errorf("got the problems %q, want %q", problems, test.want)
			}
		})
	}
}
