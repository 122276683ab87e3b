package secretfile_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/secretfile"
)

func TestASecretIsReadFromAFileThatOnlyItsOwnerCanRead(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	file := func(name, text string, mode os.FileMode) func() {
		return func() {
			write(t, in(name), text)
			check(t, os.Chmod(in(name), mode)) // the umask does not count
		}
	}
	cases := map[string]struct {
		name string
		make func()
		want string   // the secret
		says []string // or the error
	}{
		"mode 0600":               {"a", file("a", "hunter2", 0o600), "hunter2", nil},
		"mode 0400":               {"b", file("b", "hunter2", 0o400), "hunter2", nil},
		"a line end":              {"c", file("c", "hunter2\n", 0o600), "hunter2", nil},
		"a line end of Windows":   {"d", file("d", "hunter2\r\n", 0o600), "hunter2", nil},
		"spaces are part of it":   {"e", file("e", " hunter2 ", 0o600), " hunter2 ", nil},
		"as large as it may be":   {"f", file("f", strings.Repeat("a", 64<<10), 0o600), strings.Repeat("a", 64<<10), nil},
		"a link to a good file":   {"g", func() { file("g1", "hunter2", 0o600)(); check(t, os.Symlink("g1", in("g"))) }, "hunter2", nil},
		"mode 0644":               {"h", file("h", "hunter2", 0o644), "", []string{"mode 0644", "chmod 600 " + in("h")}},
		"mode 0640":               {"i", file("i", "hunter2", 0o640), "", []string{"mode 0640", "chmod 600 " + in("i")}},
		"mode 0602":               {"j", file("j", "hunter2", 0o602), "", []string{"mode 0602", "chmod 600 " + in("j")}},
		"a link to an open file":  {"k", func() { file("k1", "hunter2", 0o604)(); check(t, os.Symlink("k1", in("k"))) }, "", []string{"mode 0604"}},
		"a link to nowhere":       {"l", func() { check(t, os.Symlink("nowhere", in("l"))) }, "", []string{in("l"), "no such file"}},
		"a pipe nobody writes to": {"m", func() { check(t, syscall.Mkfifo(in("m"), 0o600)) }, "", []string{"is not a regular file"}},
		"a folder":                {"n", func() { check(t, os.Mkdir(in("n"), 0o700)) }, "", []string{"is not a regular file"}},
		"an empty file":           {"o", file("o", "", 0o600), "", []string{"is empty"}},
		"nothing but a line end":  {"p", file("p", "\n", 0o600), "", []string{"is empty"}},
		"larger than it may be":   {"q", file("q", strings.Repeat("a", 64<<10+1), 0o600), "", []string{"exceeds 64 KiB"}},
		"a file that is not":      {"r", func() {}, "", []string{in("r"), "no such file"}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			tc.make()
			got, err := secretfile.Read(in(tc.name))
			if tc.says != nil {
				errorSays(t, err, append(tc.says, in(tc.name))...)
				if strings.Count(err.Error(), "secret file") != 1 {
					t.Errorf("it names the file more than once: %v", err)
				}
				if strings.Contains(err.Error(), "hunter2") {
					t.Errorf("the secret is shown: %v", err)
				}
				return
			}
			check(t, err)
			if string(got) != tc.want {
				t.Errorf("it read %d bytes that are not the secret", len(got))
			}
		})
	}
}

func TestAFileThatIsLargerThanItSaysIsNotReadToItsEnd(t *testing.T) {
	// Linux gives the environment of a process mode 0400 and no size.
	child := exec.Command("sleep", "60")
	child.Env = []string{"A=" + strings.Repeat("a", 100<<10)}
	check(t, child.Start())
	t.Cleanup(func() { _ = child.Process.Kill(); _ = child.Wait() })
	environment := fmt.Sprintf("/proc/%d/environ", child.Process.Pid)
	for { // the kernel lets the parent go on before the new program's environment is in place
		if text, err := os.ReadFile(environment); err != nil || len(text) > 0 {
			check(t, err)
			break
		}
		time.Sleep(time.Millisecond)
	}
	_, err := secretfile.Read(environment)
	errorSays(t, err, "exceeds 64 KiB")
}

func TestASecretOfAnotherUserIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file away")
	}
	name := filepath.Join(t.TempDir(), "token")
	write(t, name, "hunter2")
	check(t, os.Chown(name, 65534, 65534))
	_, err := secretfile.Read(name)
	errorSays(t, err, "is owned by user 65534", "chown root "+name)
}

func TestASecretHiddenByThePackagedUnitIsNamed(t *testing.T) {
	_, err := secretfile.Read("/root/there-is-no-such-token")
	errorSays(t, err, "cannot access files under /root", "/etc/perch")
}

func TestABareNameIsLookedUpAmongSystemdsCredentials(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "token"), "hunter2")
	t.Setenv("CREDENTIALS_DIRECTORY", "")
	_, err := secretfile.Read("token")
	errorSays(t, err, "name not shown", "LoadCredential=NAME:PATH")

	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	got, err := secretfile.Read("token")
	check(t, err)
	if string(got) != "hunter2" {
		t.Error("it read something else")
	}
	for _, name := range []string{"", ".", "..", "../token", "sub/token", "./token"} {
		_, err := secretfile.Read(name)
		errorSays(t, err, "must be an absolute path")
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

func errorSays(t *testing.T, err error, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v; it should say %q", err, want)
		}
	}
}

func TestRead_DoesNotQuoteKeyGivenAsName(t *testing.T) {
	ageKey := "AGE-SECRET-KEY-1" + strings.Repeat("Q", 58)
	sshKey := "-----BEGIN OPENSSH PRIVATE KEY----- QQQQ/QQQQ -----END OPENSSH PRIVATE KEY-----"
	_, readErr := secretfile.Read(ageKey)
	for _, err := range []error{readErr, secretfile.Validate(sshKey)} {
		if err == nil || !strings.Contains(err.Error(), "is a private key") || strings.Contains(err.Error(), "QQQQ") {
			t.Errorf("error = %v, want the cause without the key", err)
		}
	}
}
