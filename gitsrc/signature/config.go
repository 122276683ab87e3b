package signature

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// These are the valid values of Config.Mode.
const (
	ModeRequired = "required"
	ModeNone     = "none"
)

// Config specifies the trusted signers. It corresponds to source.verify in the agent configuration.
type Config struct {
	// Mode is "required" or "none" (the default). The caller must honor it; a Verifier always verifies, regardless of
	// Mode.
	Mode string `json:"mode,omitempty"`
	// OpenPGPKeyrings lists the absolute paths of public keyrings in the binary or armored format of gpg --export.
	OpenPGPKeyrings []string `json:"openPGPKeyrings,omitempty"`
	// AllowedSigners is the absolute path of an allowed signers file. See ALLOWED SIGNERS in ssh-keygen(1).
	AllowedSigners string `json:"allowedSigners,omitempty"`
	// Principals restricts the signers to the listed principals from AllowedSigners, and to the listed fingerprints (40
	// hexadecimal digits) or email addresses from OpenPGPKeyrings. If it is empty, every key in the files may sign.
	Principals []string `json:"principals,omitempty"`
}

// Validate returns all problems that can be detected without reading the files.
func (c Config) Validate() (errs strictyaml.Problems) {
	add := errs.Add
	files := c.trustFileFields()
	switch c.Mode {
	case ModeRequired:
		if len(files) == 0 {
			add("mode", "is \"required\", but no keys are configured; set openPGPKeyrings or allowedSigners")
		}
	case "":
		// Keys that are configured but unused would give a false sense of security.
		if len(files)+len(c.Principals) > 0 {
			add("mode", "must be set when keys or principals are configured; use required, or none to disable verification")
		}
	case ModeNone:
	default:
		add("mode", "must be required or none, got %q", c.Mode)
	}
	seen := map[string]bool{}
	for _, f := range files {
		switch {
		case !filepath.IsAbs(f.path):
			add(f.field, "is not an absolute path") // The value may be a key.
		case seen[filepath.Clean(f.path)]:
			add(f.field, "%q is listed more than once", f.path)
		}
		seen[filepath.Clean(f.path)] = true
	}
	for i, p := range c.Principals {
		isMalformed := p == "" || strings.TrimSpace(p) != p || strings.ContainsFunc(p, unicode.IsControl)
		isPattern := strings.HasPrefix(p, "!") || strings.ContainsAny(p, ",*?")
		if isMalformed || isPattern {
			add(fmt.Sprintf("principals[%d]", i), "%q must be a single principal, fingerprint or email address, not a pattern", p)
		}
	}
	return errs
}

type fileField struct{ field, path string }

func (c Config) trustFileFields() []fileField {
	var files []fileField
	for i, path := range c.OpenPGPKeyrings {
		files = append(files, fileField{fmt.Sprintf("openPGPKeyrings[%d]", i), path})
	}
	if c.AllowedSigners != "" {
		files = append(files, fileField{"allowedSigners", c.AllowedSigners})
	}
	return files
}
