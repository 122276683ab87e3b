package monitor

import (
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Config is `metrics` of the agent's configuration.
type Config struct {
	// Listen is a loopback address and a port; empty: there is no server. A port alone, "9435" or ":9435", means 127.0.0.1. Port 0 means
	// any free one. Other machines need a proxy with authentication, or node_exporter.
	Listen string `json:"listen,omitempty"`
	// Textfile is a file for node_exporter's collector of that name; empty: there is none.
	Textfile string `json:"textfile,omitempty"`
}

// extension is what node_exporter's collector reads.
const extension = ".prom"

// Validate returns every mistake.
func (c Config) Validate() (found strictyaml.Problems) {
	if _, err := c.address(); c.Listen != "" && err != nil {
		found.Add("listen", "is %q, %v", c.Listen, err)
	}
	file := filepath.Base(c.Textfile)
	switch {
	case c.Textfile == "":
	case !filepath.IsAbs(c.Textfile):
		found.Add("textfile", "is %q, must be an absolute path", c.Textfile)
	case !strings.HasSuffix(file, extension) || strings.HasPrefix(file, ".") || strings.HasSuffix(c.Textfile, "/"):
		found.Add("textfile", "is %q, must be a file whose name ends in %[2]s, like perch%[2]s: node_exporter reads no other", c.Textfile, extension)
	}
	return found
}

func (c Config) address() (netip.AddrPort, error) {
	return httpserver.Loopback(c.Listen, 9435, "with a proxy with authentication before it, or set metrics.textfile for node_exporter")
}
