package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/durable"
)

// ageKeyFile is the conventional name of the node's age key, in the directory of the agent configuration.
const ageKeyFile = "age.txt"

func ageKeyPath(c config.AgentConfiguration) string {
	return filepath.Join(filepath.Dir(c.HoldFile), ageKeyFile)
}

// needsAgeKey reports whether the node has no identity. That includes a new machine that has got the configuration of
// its predecessor without the key. An empty list declines the key, and any other file is the operator's to provide.
func needsAgeKey(c config.AgentConfiguration) bool {
	path := ageKeyPath(c)
	if c.Secrets.Identities != nil && !slices.Equal(c.Secrets.Identities, []string{path}) {
		return false
	}
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// createAgeKey creates the key of a node that has none, and adds it to the desired configuration. It runs after the
// decision to start the agent: no file is encrypted for a new key yet, so the key cannot cause a change of a Pod.
func (r *runner) createAgeKey() error {
	if !r.needsAgeKey {
		return nil
	}
	path := ageKeyPath(r.node.Config)
	if err := r.applySettings(r.desired, newSetting("secrets.identities", listItem(path))); err != nil {
		return err
	}
	r.node.Config.Secrets.Identities = []string{path}
	if err := r.perform(path, "create this node's age key", func() error { return writeAgeKey(path) }); err != nil {
		return fmt.Errorf("create age key: %w; pass another key with --identity-file, or set secrets.identities to []", err)
	}
	return nil
}

// writeAgeKey writes a new key in the format of age-keygen. It fails if the file exists.
func writeAgeKey(path string) error {
	//lint:ignore SA1019 SOPS 3.11, which the manual allows, cannot encrypt for a post-quantum key.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, configDirMode); err != nil { //nolint:gosec // The files have their own modes.
		return err
	}
	content := fmt.Appendf(nil, "# created by perch setup\n# public key: %s\n%s\n", identity.Recipient(), identity)
	return durable.WriteNewFile(path, content)
}
