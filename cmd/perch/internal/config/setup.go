package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// CheckSourceSet returns an error if the node is not set up yet: the agent configuration is missing, or it is well-formed
// but has no source.url, like the file that the packages install. It returns nil for any other file, even an invalid one,
// so that a typo is not mistaken for a node that was never set up.
func CheckSourceSet(path string) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("agent configuration %s does not exist; run: perch setup --url URL", path)
	}
	var c AgentConfiguration
	if err != nil || strictyaml.Decode(data, &c) != nil || c.Source.URL != "" {
		return nil //nolint:nilerr // Loading the configuration reports other errors.
	}
	return fmt.Errorf("%s: source.url is not set in the agent configuration; run: perch setup --url URL", path)
}
