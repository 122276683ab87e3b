package monitor

import (
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Config is the `metrics` section of the agent configuration.
type Config struct {
	// Listen is the loopback address and port of the metrics server. If it is empty, the server is disabled. A bare
	// port ("9435" or ":9435") binds to 127.0.0.1, and port 0 selects a free port. Remote access requires an
	// authenticating proxy or node_exporter.
	Listen string `json:"listen,omitempty"`
	// Textfile is the path of a file for node_exporter's textfile collector. If it is empty, no file is written.
	Textfile string `json:"textfile,omitempty"`
}

// textfileExtension is the only file extension that node_exporter's textfile collector reads.
const textfileExtension = ".prom"

// Validate returns all validation errors in the configuration.
func (c Config) Validate() (problems strictyaml.Problems) {
	if _, err := c.parseAddress(); c.Listen != "" && err != nil {
		problems.Add("listen", "is %q, %v", c.Listen, err)
	}
	file := filepath.Base(c.Textfile)
	switch {
	case c.Textfile == "":
	case !filepath.IsAbs(c.Textfile):
		problems.Add("textfile", "is %q, must be an absolute path", c.Textfile)
	case !strings.HasSuffix(file, textfileExtension) || strings.HasPrefix(file, ".") || strings.HasSuffix(c.Textfile, "/"):
		problems.Add("textfile", "is %q, must be a file name ending in %[2]s, such as perch%[2]s; node_exporter ignores other files", c.Textfile, textfileExtension)
	}
	return problems
}

func (c Config) parseAddress() (netip.AddrPort, error) {
	return httpserver.ParseLoopbackAddress(c.Listen, 9435, "behind an authenticating proxy, or set metrics.textfile for node_exporter")
}

// HasSameAddress reports whether two configurations listen on the same address, however that is written.
func (c Config) HasSameAddress(other Config) bool {
	address, err := c.parseAddress()
	otherAddress, otherErr := other.parseAddress()
	return err == nil && otherErr == nil && address == otherAddress
}
