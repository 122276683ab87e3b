package webhook

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

const usualPort = 9443

// Config is `webhook` of the agent's configuration.
type Config struct {
	// Listen is host:port; empty turns the webhook off. A port alone, "9443" or ":9443", means 127.0.0.1: other machines
	// need a full address. Port 0 means any free one.
	Listen          string `json:"listen,omitempty"`
	Provider        string `json:"provider,omitempty"`        // github, gitlab, gitea (Forgejo too), bitbucket or plain: Authorization: Bearer
	SecretFile      string `json:"secretFile,omitempty"`      // absolute, or a bare name in $CREDENTIALS_DIRECTORY; read anew at each request
	CertificateFile string `json:"certificateFile,omitempty"` // TLS; needed unless listen is loopback; read anew at each handshake
	KeyFile         string `json:"keyFile,omitempty"`         // a secret, named like one
}

// Enabled reports whether the webhook is on.
func (c Config) Enabled() bool { return c.Listen != "" }

// Validate returns every mistake; none if the webhook is off.
func (c Config) Validate() (found strictyaml.Problems) {
	if !c.Enabled() {
		return nil
	}
	wrong := found.Add
	address, err := httpserver.Address(c.Listen, usualPort)
	if err != nil {
		wrong("listen", "is %q, %v", c.Listen, err)
	}
	if _, known := providers[c.Provider]; !known {
		wrong("provider", "is %q, must be one of %s", c.Provider, strings.Join(slices.Sorted(maps.Keys(providers)), ", "))
	}
	if c.SecretFile == "" {
		wrong("secretFile", "is missing: anybody could make this node poll Git")
	}
	for field, file := range map[string]string{"secretFile": c.SecretFile, "keyFile": c.KeyFile} {
		if err := secretfile.Validate(file); file != "" && err != nil {
			wrong(field, "%v", err)
		}
	}
	if file := c.CertificateFile; file != "" && !filepath.IsAbs(file) {
		wrong("certificateFile", "is %q, must be an absolute path", file)
	}
	for field, file := range map[string]string{"certificateFile": c.CertificateFile, "keyFile": c.KeyFile} {
		switch {
		case file != "":
		case c.CertificateFile+c.KeyFile != "":
			wrong(field, "is missing: a certificate and its key belong together")
		case err == nil && !address.Addr().IsLoopback():
			wrong(field, "is missing: %s can be reached from other machines, and what they send has to be encrypted", address)
		}
	}
	slices.SortFunc(found, func(a, b strictyaml.Problem) int { return strings.Compare(a.Field, b.Field) })
	return found
}
