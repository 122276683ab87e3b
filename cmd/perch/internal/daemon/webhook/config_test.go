package webhook_test

import (
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
)

func TestValidationReportsEveryMistake(t *testing.T) {
	good := webhook.Config{Listen: ":9443", Provider: "github", SecretFile: "/etc/perch/webhook"}
	for _, c := range []struct {
		name   string
		change func(*webhook.Config)
		want   string // fields
	}{
		{"nothing", func(*webhook.Config) {}, ""},
		{"off", func(c *webhook.Config) { *c = webhook.Config{Provider: "nobody"} }, ""},
		{"a port alone", func(c *webhook.Config) { c.Listen = "9443" }, ""},
		{"localhost", func(c *webhook.Config) { c.Listen = "localhost:9443" }, ""},
		{"loopback, IPv6", func(c *webhook.Config) { c.Listen = "[::1]:9443" }, ""},
		{"loopback, IPv4 in IPv6", func(c *webhook.Config) { c.Listen = "[::ffff:127.0.0.1]:9443" }, ""},
		{"a credential of systemd", func(c *webhook.Config) { c.SecretFile = "webhook" }, ""},
		{"reachable, encrypted", func(c *webhook.Config) { c.Listen, c.CertificateFile, c.KeyFile = "0.0.0.0:9443", "/c", "/k" }, ""},
		{"reachable", func(c *webhook.Config) { c.Listen = "0.0.0.0:9443" }, "certificateFile keyFile"},
		{"reachable, IPv6", func(c *webhook.Config) { c.Listen = "[::]:9443" }, "certificateFile keyFile"},
		{"reachable, one address", func(c *webhook.Config) { c.Listen = "192.0.2.1:9443" }, "certificateFile keyFile"},
		{"reachable, no key", func(c *webhook.Config) { c.Listen, c.CertificateFile = "0.0.0.0:9443", "/c" }, "keyFile"},
		{"a certificate without a key", func(c *webhook.Config) { c.CertificateFile = "/c" }, "keyFile"},
		{"a key without a certificate", func(c *webhook.Config) { c.KeyFile = "/k" }, "certificateFile"},
		{"a name", func(c *webhook.Config) { c.Listen = "node.example.com:9443" }, "listen"},
		{"no port", func(c *webhook.Config) { c.Listen = "127.0.0.1" }, "listen"},
		{"a port that is none", func(c *webhook.Config) { c.Listen = "127.0.0.1:99999" }, "listen"},
		{"a service for a port", func(c *webhook.Config) { c.Listen = "127.0.0.1:https" }, "listen"},
		{"a colon", func(c *webhook.Config) { c.Listen = ":" }, "listen"},
		{"a URL", func(c *webhook.Config) { c.Listen = "http://127.0.0.1:9443" }, "listen"},
		{"no provider", func(c *webhook.Config) { c.Provider = "" }, "provider"},
		{"an unknown provider", func(c *webhook.Config) { c.Provider = "GitHub" }, "provider"},
		{"no secret", func(c *webhook.Config) { c.SecretFile = "" }, "secretFile"},
		{"a relative secret", func(c *webhook.Config) { c.SecretFile = "etc/secret" }, "secretFile"},
		{"a folder for a secret", func(c *webhook.Config) { c.SecretFile = ".." }, "secretFile"},
		{"a relative certificate", func(c *webhook.Config) { c.CertificateFile, c.KeyFile = "c", "/k" }, "certificateFile"},
		{"a relative key", func(c *webhook.Config) { c.CertificateFile, c.KeyFile = "/c", "tls/k" }, "keyFile"},
		{"a key of systemd", func(c *webhook.Config) { c.CertificateFile, c.KeyFile = "/c", "k" }, ""},
		{"everything", func(c *webhook.Config) { *c = webhook.Config{Listen: "x"} }, "listen provider secretFile"},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := good
			c.change(&config)
			var fields []string
			for _, problem := range config.Validate() {
				fields = append(fields, problem.Field)
				if problem.Message == "" {
					t.Errorf("%s: and nothing else", problem.Field)
				}
			}
			if got := strings.Join(fields, " "); got != c.want {
				t.Errorf("wrong are %q, want %q: %v", got, c.want, config.Validate())
			}
			if c.want != "" {
				if l, err := webhook.Listen(config, webhook.Options{}); l != nil || err == nil {
					t.Errorf("and it listens: %v", err)
				}
			}
		})
	}
}

func TestAPortAloneIsLoopbacks(t *testing.T) {
	for _, address := range []string{"0", ":0", "localhost:0"} {
		s := listen(t, webhook.Config{Listen: address, Provider: "plain"})
		if !strings.HasPrefix(s.url, "http://127.0.0.1:") {
			t.Errorf("%q listens at %s", address, s.url)
		}
		s.stop()
	}
}

func TestAnAddressInUseIsAnError(t *testing.T) {
	s := listen(t, webhook.Config{Provider: "plain"})
	taken := strings.TrimPrefix(s.url, "http://")
	_, err := webhook.Listen(webhook.Config{Listen: taken, Provider: "plain", SecretFile: "s"},
		webhook.Options{ReadSecret: func() ([]byte, error) { return []byte("x"), nil }, Log: logrus.New()})
	if err == nil || !strings.Contains(err.Error(), taken) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("%v", err)
	}
}
