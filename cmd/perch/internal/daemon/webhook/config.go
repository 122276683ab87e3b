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

const defaultPort = 9443

// Config is the `webhook` section of the agent configuration.
type Config struct {
	// Listen is the host:port to listen on. If it is empty, the webhook is disabled. A bare port ("9443" or ":9443")
	// binds to 127.0.0.1, so remote access requires a full address. Port 0 selects a free port.
	Listen string `json:"listen,omitempty"`
	// Provider is github, gitlab, gitea (also for Forgejo), bitbucket or plain (a bearer token).
	Provider string `json:"provider,omitempty"`
	// SecretFile is an absolute path or the name of a file in $CREDENTIALS_DIRECTORY. It is reread on every request.
	SecretFile string `json:"secretFile,omitempty"`
	// CertificateFile is the TLS certificate, which is reread on every handshake. It is required unless Listen is a
	// loopback address.
	CertificateFile string `json:"certificateFile,omitempty"`
	// KeyFile is the TLS private key. It is resolved in the same way as SecretFile.
	KeyFile string `json:"keyFile,omitempty"`
}

// IsEnabled reports whether the webhook is enabled.
func (c Config) IsEnabled() bool { return c.Listen != "" }

// Validate returns all validation errors in the configuration. A disabled webhook is always valid.
func (c Config) Validate() (problems strictyaml.Problems) {
	if !c.IsEnabled() {
		return nil
	}
	addProblem := problems.Add
	address, err := httpserver.ParseAddress(c.Listen, defaultPort)
	if err != nil {
		addProblem("listen", "is %q, %v", c.Listen, err)
	}
	if _, known := providers[c.Provider]; !known {
		addProblem("provider", "is %q, must be one of %s", c.Provider, strings.Join(slices.Sorted(maps.Keys(providers)), ", "))
	}
	if c.SecretFile == "" {
		addProblem("secretFile", "is required; without it, any client could trigger a Git poll")
	}
	for field, file := range map[string]string{"secretFile": c.SecretFile, "keyFile": c.KeyFile} {
		if err := secretfile.Validate(file); file != "" && err != nil {
			addProblem(field, "%v", err)
		}
	}
	if file := c.CertificateFile; file != "" && !filepath.IsAbs(file) {
		addProblem("certificateFile", "must be an absolute path") // The value may be the content, with its key.
	}
	for field, file := range map[string]string{"certificateFile": c.CertificateFile, "keyFile": c.KeyFile} {
		switch {
		case file != "":
		case c.CertificateFile+c.KeyFile != "":
			addProblem(field, "is required; certificateFile and keyFile must be set together")
		case err == nil && !address.Addr().IsLoopback():
			addProblem(field, "is required; %s is not a loopback address and must use TLS", address)
		}
	}
	slices.SortFunc(problems, func(a, b strictyaml.Problem) int { return strings.Compare(a.Field, b.Field) })
	return problems
}
