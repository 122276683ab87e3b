package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// CheckSourceSet says why there is no repository to follow yet: the file is missing, or valid but without source.url, as the packages
// install it. It returns nil for any other file, even an invalid one: a typo must not look like a node that was never set
// up.
func CheckSourceSet(path string) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no %s: nothing is followed yet; write it, and then: systemctl enable --now perch", path)
	}
	var c AgentConfiguration
	if err != nil || strictyaml.Decode(data, &c) != nil || c.Source.URL != "" {
		return nil
	}
	return fmt.Errorf("%s: source.url is not set: nothing is followed yet; set it, and then: systemctl enable --now perch", path)
}
