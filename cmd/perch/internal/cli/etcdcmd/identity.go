package etcdcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/sops"
)

const (
	// stdinName stands for the standard input among the files of --identity.
	stdinName    = "-"
	terminalPath = "/dev/tty"
)

// identityFlag holds the files of the flag --identity.
type identityFlag []string

func (f *identityFlag) addTo(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP((*[]string)(f), "identity", "i", nil, "age or SSH private key `file` that decrypts the backup, or - for standard input (repeatable)")
}

func isStdin(name string) bool { return name == stdinName || name == "/dev/stdin" }

// findTerminal returns the standard input if that is a terminal, or nil.
func findTerminal(cmd *cobra.Command) *os.File {
	if file, isFile := cmd.InOrStdin().(*os.File); isFile && term.IsTerminal(int(file.Fd())) { //nolint:gosec // A descriptor is small.
		return file
	}
	return nil
}

// hasConsumedStdin reports whether read has left nothing on the standard input that could answer a question.
func (f identityFlag) hasConsumedStdin(cmd *cobra.Command) bool {
	return slices.ContainsFunc(f, isStdin) && findTerminal(cmd) == nil
}

// listReusable returns the files for another command, which cannot read the pipes of this one.
func (f identityFlag) listReusable() (names []string) {
	for _, name := range f {
		if info, err := os.Stat(name); isStdin(name) || err != nil || !info.Mode().IsRegular() {
			name = stdinName
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (f identityFlag) read(cmd *cobra.Command) (identities []age.Identity, err error) {
	for _, name := range f {
		text, err := readKey(cmd, name)
		if err != nil {
			return nil, cli.WithExitCode(cli.ExitUsage, fmt.Errorf("--identity: %w", err))
		}
		found, err := sops.ParseIdentities(text, func() ([]byte, error) { return askPassphrase(cmd, name) })
		if err != nil {
			return nil, cli.WithExitCode(cli.ExitUsage, fmt.Errorf("--identity %s: %w", name, err))
		}
		identities = append(identities, found...)
	}
	return identities, nil
}

func readKey(cmd *cobra.Command, name string) ([]byte, error) {
	if !isStdin(name) {
		text, err := awaitInput(cmd.Context(), func() ([]byte, error) { return secretfile.ReadArgument(name) })
		if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(name, "/dev/fd/") {
			err = fmt.Errorf("%w; sudo closes such a pipe, so send the key to standard input, and pass --identity -", err)
		}
		return text, err
	}
	if terminal := findTerminal(cmd); terminal != nil {
		return askSecret(cmd, terminal, "Paste the line that starts with AGE-SECRET-KEY-:")
	}
	return awaitInput(cmd.Context(), func() ([]byte, error) { return secretfile.ReadStream(cmd.InOrStdin()) })
}

// askPassphrase uses the terminal, because the standard input may have carried the key.
func askPassphrase(cmd *cobra.Command, name string) ([]byte, error) {
	terminal, err := os.Open(terminalPath)
	if err != nil {
		return nil, errors.New("the key has a passphrase, and there is no terminal to ask for it; use `ssh -t`, or pipe the decrypted key to --identity -")
	}
	defer terminal.Close() //nolint:errcheck // The terminal is only read.
	return askSecret(cmd, terminal, "Enter the passphrase of the key "+name+":")
}

// askSecret reads a line without showing it.
func askSecret(cmd *cobra.Command, terminal *os.File, prompt string) ([]byte, error) {
	fd := int(terminal.Fd()) //nolint:gosec // A descriptor is small.
	before, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	defer term.Restore(fd, before) //nolint:errcheck // This matters only after an interrupt, which is the error to report.
	printProgress(cmd.ErrOrStderr(), prompt)
	return awaitInput(cmd.Context(), func() ([]byte, error) { return term.ReadPassword(fd) })
}

// awaitInput returns the result of read, unless ctx ends first. A read cannot be canceled, so it then ends with the process.
func awaitInput(ctx context.Context, read func() ([]byte, error)) ([]byte, error) {
	var data []byte
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return data, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
