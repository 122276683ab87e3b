package monitor_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
)

func TestValidationReportsEveryMistake(t *testing.T) {
	for _, c := range []struct {
		name   string
		config monitor.Config
		want   string // fields
	}{
		{"off", monitor.Config{}, ""},
		{"both", monitor.Config{Listen: "127.0.0.1:9435", Textfile: "/var/lib/node_exporter/perch.prom"}, ""},
		{"a port alone", monitor.Config{Listen: "9435"}, ""},
		{"a colon and a port", monitor.Config{Listen: ":9435"}, ""},
		{"localhost", monitor.Config{Listen: "localhost:9435"}, ""},
		{"loopback, another address", monitor.Config{Listen: "127.1.2.3:9435"}, ""},
		{"loopback, IPv6", monitor.Config{Listen: "[::1]:9435"}, ""},
		{"loopback, IPv4 in IPv6", monitor.Config{Listen: "[::ffff:127.0.0.1]:9435"}, ""},
		{"reachable", monitor.Config{Listen: "0.0.0.0:9435"}, "listen"},
		{"reachable, IPv6", monitor.Config{Listen: "[::]:9435"}, "listen"},
		{"reachable, one address", monitor.Config{Listen: "192.0.2.1:9435"}, "listen"},
		{"reachable, IPv4 in IPv6", monitor.Config{Listen: "[::ffff:192.0.2.1]:9435"}, "listen"},
		{"a name", monitor.Config{Listen: "node.example.com:9435"}, "listen"},
		{"no port", monitor.Config{Listen: "127.0.0.1"}, "listen"},
		{"a port that is none", monitor.Config{Listen: "127.0.0.1:99999"}, "listen"},
		{"a service for a port", monitor.Config{Listen: "127.0.0.1:http"}, "listen"},
		{"a URL", monitor.Config{Listen: "http://127.0.0.1:9435"}, "listen"},
		{"a relative file", monitor.Config{Textfile: "perch.prom"}, "textfile"},
		{"a file that node_exporter does not read", monitor.Config{Textfile: "/x/perch.txt"}, "textfile"},
		{"a hidden file", monitor.Config{Textfile: "/x/.prom"}, "textfile"},
		{"a folder", monitor.Config{Textfile: "/x/perch.prom/"}, "textfile"},
		{"everything", monitor.Config{Listen: "x", Textfile: "y"}, "listen textfile"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var fields []string
			for _, problem := range c.config.Validate() {
				fields = append(fields, problem.Field)
				if len(problem.Message) < 20 {
					t.Errorf("%s: %s, and nothing else", problem.Field, problem.Message)
				}
			}
			if got := strings.Join(fields, " "); got != c.want {
				t.Errorf("wrong are %q, want %q: %v", got, c.want, c.config.Validate())
			}
			if !strings.Contains(c.want, "listen") {
				return
			}
			if l, err := monitor.Listen(c.config, nil, nil); l != nil || err == nil {
				t.Errorf("and it listens: %v", err)
			}
		})
	}
}
