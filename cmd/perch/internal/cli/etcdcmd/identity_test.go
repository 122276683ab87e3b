package etcdcmd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestIdentityFlag_ReadsKeysThatAreNotStoredOnTheNode(t *testing.T) {
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	check(t, err)
	key := identity.String() + "\n"
	read := func(name, stdin string) error {
		cmd := &cobra.Command{}
		cmd.SetContext(t.Context())
		cmd.SetIn(strings.NewReader(stdin))
		identities, err := identityFlag{name}.read(cmd)
		if err == nil && len(identities) != 1 {
			err = errors.New("there is no key")
		}
		return err
	}
	wantError := func(t *testing.T, err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), identity.String()) {
			t.Errorf("error = %v, want %q and no key", err, want)
		}
	}
	path := filepath.Join(t.TempDir(), "key")

	t.Run("standard input", func(t *testing.T) {
		check(t, read("-", key))
		wantError(t, read("-", ""), "it is empty")
	})
	t.Run("a pipe", func(t *testing.T) {
		check(t, syscall.Mkfifo(path+".pipe", 0o600))
		var writer sync.WaitGroup
		writer.Go(func() { _ = os.WriteFile(path+".pipe", []byte(key), 0o600) }) // The reader reports a failure.
		check(t, read(path+".pipe", ""))
		writer.Wait()
		wantError(t, read("/dev/fd/999", ""), "sudo closes such a pipe")
	})
	t.Run("a file must be private", func(t *testing.T) {
		check(t, errors.Join(os.WriteFile(path, []byte(key), 0o600), os.Chmod(path, 0o644)))
		wantError(t, read(path, ""), "chmod 600")
		wantError(t, read(identity.String(), ""), "is a private key, not a path")
	})
	t.Run("a file may belong to the user who ran sudo", func(t *testing.T) {
		if os.Geteuid() != 0 {
			t.Skip("only root can give a file away")
		}
		check(t, errors.Join(os.Chmod(path, 0o600), os.Chown(path, 1234, 1234)))
		t.Setenv("SUDO_UID", "1234")
		check(t, read(path, ""))
		t.Setenv("SUDO_UID", "1235")
		wantError(t, read(path, ""), "is owned by user 1234")
	})
}

func TestListCommandLine_RepeatsEveryFlag(t *testing.T) {
	cmd := newRestoreCommand(&cli.Options{})
	check(t, cmd.ParseFlags([]string{"-y", "--members=a,b", "-i", "/dev/fd/999", "--allow-path=/a,b", "--allow-path=/c", "--dry-run=false"}))
	want := "restore backup --allow-path /a,b --allow-path /c --dry-run=false --identity - --members a,b --yes"
	if got := listCommandLine(cmd, []string{"backup"}); !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("got %q, want %q", got, want)
	}
}
