package encryption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxSopsMessageBytes limits the message of sops in an error. It lists every recipient that it has tried.
const maxSopsMessageBytes = 4096

// sopsCommand runs the user's sops in a directory.
type sopsCommand struct{ dir string }

// encrypt returns a new configuration for Secrets, encrypted as .sops.yaml asks for a file of that name.
func (s sopsCommand) encrypt(ctx context.Context, name string, keys keyList) ([]byte, error) {
	value, err := keys.formatRule(defaultResources)
	if err != nil {
		return nil, err
	}
	plaintext := fmt.Appendf(nil, "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources: [%s]\n", value)
	text, err := s.run(ctx, plaintext, "encrypt", "--filename-override", name, "/dev/stdin")
	if err != nil {
		return nil, fmt.Errorf("encrypt %s: %w\nthe file .sops.yaml needs a rule for it, with the age keys of the nodes and your own", name, err)
	}
	if keys.isReadableIn(text) {
		return nil, refuse("the rule for %s in .sops.yaml would leave the key in plaintext; %s", name, adviseOnRule(name))
	}
	_, err = s.decrypt(ctx, name, text) // The next step would fail otherwise.
	return text, err
}

// decrypt returns the configuration in the text of a file.
func (s sopsCommand) decrypt(ctx context.Context, name string, text []byte) (configuration, error) {
	plaintext, err := s.run(ctx, text, "decrypt", "--filename-override", name, "/dev/stdin")
	if err != nil {
		return configuration{}, fmt.Errorf("decrypt %s: %w\nyour own key must be one of the file's recipients", name, err)
	}
	return parseConfiguration(name, plaintext)
}

// replaceKeys returns the text of a file with other keys. `sops set` keeps the recipients and the rule of the file, whatever
// .sops.yaml says. It edits in place, so it gets an encrypted copy.
func (s sopsCommand) replaceKeys(ctx context.Context, name string, text []byte, config configuration, keys keyList) ([]byte, error) {
	if config.keys.isReadableIn(text) {
		return nil, refuse("%s has a key in plaintext, and a new one would be too; %s; then decrypt and encrypt the file with sops", name, adviseOnRule(name))
	}
	dir, err := os.MkdirTemp("", "perch-encryption-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // The directory holds only ciphertext.
	file := filepath.Join(dir, "config"+path.Ext(name))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return nil, err
	}
	// `sops updatekeys` and `sops set` keep the data key, which a former recipient can still read in an older commit.
	if len(keys) > len(config.keys) {
		if _, err := s.run(ctx, nil, "rotate", "--in-place", file); err != nil {
			return nil, fmt.Errorf("replace the data key of %s: %w", name, err)
		}
	}
	// sops accepts no list as a value, so each rule is replaced as a whole. It also counts comments as the items of a list.
	for _, r := range config.rules {
		value, err := keys.formatRule(r.resources)
		if err != nil {
			return nil, err
		}
		if _, err := s.run(ctx, value, "set", "--value-stdin", file, fmt.Sprintf(`["resources"][%d]`, r.index)); err != nil {
			return nil, fmt.Errorf("edit %s: %w\nthis needs sops 3.11 or later", name, err)
		}
	}
	if text, err = os.ReadFile(file); err != nil {
		return nil, err
	}
	edited, err := s.decrypt(ctx, name, text)
	if err != nil && !errors.As(err, new(*upgrade.RefusalError)) {
		return nil, err
	}
	isIntended := err == nil && slices.Equal(edited.keys, keys) && slices.Equal(edited.listResources(), config.listResources())
	if !isIntended || edited.comments < config.comments {
		return nil, refuse("sops cannot replace the rules in %s without losing something; with `sops edit`, move any comments to the top of the file", name)
	}
	return text, nil
}

// adviseOnRule asks for a rule of the file's own. Other files may use the present one, and would stay in plaintext if it changed.
func adviseOnRule(name string) string {
	return fmt.Sprintf("leave the rules in .sops.yaml as they are, and add one before them with the same recipients, the path_regex %s$ and the encrypted_regex ^secret$",
		regexp.QuoteMeta(path.Base(name)))
}

func (s sopsCommand) run(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, "sops", args...) //nolint:gosec // No argument is interpreted by a shell.
	command.Dir = s.dir
	command.Stdin = bytes.NewReader(input)
	output, err := command.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, refuse("sops is not in the PATH; install version 3.11 or later from https://getsops.io")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("sops: %w: %s", err, sanitize.Message(strings.TrimSpace(string(exit.Stderr)), maxSopsMessageBytes))
	}
	return output, err
}

// isReadableIn reports whether a text has one of the secrets.
func (keys keyList) isReadableIn(text []byte) bool {
	return slices.ContainsFunc(keys, func(k key) bool { return k.secret != "" && bytes.Contains(text, []byte(k.secret)) })
}
