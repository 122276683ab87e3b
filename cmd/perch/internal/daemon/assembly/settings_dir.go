package assembly

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render"
)

// settingsDir is the directory in which a node keeps its settings from Git, and their decrypted files.
type settingsDir struct {
	path       string
	identities []string
}

// prepare writes the files of new settings beside those in use. It returns the settings with the names of those files, and
// the configuration that has them.
func (d settingsDir) prepare(c config.AgentConfiguration, git config.GitSettings, files map[string]render.AgentFile) (
	config.GitSettings, config.AgentConfiguration, error,
) {
	git.Settings = git.Settings.Clone()
	for _, file := range git.Settings.ListFiles() {
		name := path.Clean(*file.Name)
		stored, err := d.writeFile(name, files[name].Content)
		if err != nil {
			return git, c, fmt.Errorf("%s: %w", file.Field, err)
		}
		*file.Name = stored
	}
	next, err := c.WithGitSettings(git)
	if err == nil {
		err = next.CheckGitFiles()
	}
	return git, next, err
}

// writeFile stores a file of the repository, and returns its name. That depends on the encrypted content, so a new
// credential never replaces one that is in use, and the name reveals nothing about the plaintext.
func (d settingsDir) writeFile(name string, content []byte) (string, error) {
	stored := fmt.Sprintf("%.12x", sha256.Sum256(content))
	if sops.IsCiphertext(content) {
		identities, identityErr := sops.ReadIdentities(d.identities)
		plaintext, err := sops.Decrypt(name, content, identities)
		if err != nil && identityErr != nil {
			return "", fmt.Errorf("%w; secrets.identities: %w", err, identityErr)
		}
		if err != nil {
			return "", err
		}
		content = plaintext
	}
	if err := d.create(); err != nil {
		return "", err
	}
	return stored, durable.WriteFile(filepath.Join(d.path, stored), content)
}

func (d settingsDir) create() error {
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(d.path))
}

// save makes the settings those of the next start.
func (d settingsDir) save(git config.GitSettings) error {
	if git.ID == "" {
		return durable.RemoveAll(d.path)
	}
	if err := d.create(); err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(d.path, config.GitSettingsFile), git)
}

// removeUnusedFiles keeps the files of the settings in use, and of the stored ones, which differ after a failed save.
func (d settingsDir) removeUnusedFiles(inUse config.AgentConfiguration) error {
	entries, err := os.ReadDir(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	used := slices.Concat(inUse.ListGitFiles(), inUse.WithStoredSettings().ListGitFiles())
	for _, entry := range entries {
		if file := filepath.Join(d.path, entry.Name()); entry.Name() != config.GitSettingsFile && !slices.Contains(used, file) {
			err = errors.Join(err, os.Remove(file))
		}
	}
	return err
}
