// Package secretfile reads the files that secrets are in, and those that say whom this node trusts. They are read anew at each use, and
// only if nobody else can read, or change, them.
package secretfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Read reads a file that holds a secret, without the line end it may have. It is named by its absolute path, or by a
// bare name that is looked up in $CREDENTIALS_DIRECTORY (systemd.exec(5), LoadCredential=). A link is followed, and what it
// leads to is judged. The file must be a regular one of 1 byte to 64 KiB that belongs to root or to this process's user, and
// nobody else may have any right to it. An error names the file and says what to do.
func Read(name string) ([]byte, error) {
	data, err := read(name, secret)
	if err != nil {
		return nil, err
	}
	if data = bytes.TrimRight(data, "\r\n"); len(data) == 0 {
		return nil, fmt.Errorf("secret file %q: is empty; write the secret into it", name)
	}
	return data, nil
}

// ReadPublic reads a file that everybody may know, such as certificates of authorities, but that nobody except its owner may be
// able to change. It is named like a secret.
func ReadPublic(name string) ([]byte, error) { return read(name, public) }

// ReadTrusted is ReadPublic with a limit in bytes. The file may be empty.
func ReadTrusted(name string, most int64) ([]byte, error) {
	k := public
	k.limit, k.empty = most, true
	return read(name, k)
}

// OpenPublic opens a file that ReadPublic would read.
func OpenPublic(name string) (*os.File, error) { return open(name, public) }

// kind is the rules for a file.
type kind struct {
	what      string
	forbidden fs.FileMode // rights that nobody but its owner may have
	may, fix  string      // what others could do with them, and how to take them away
	limit     int64       // bytes
	empty     bool        // it may be
}

var (
	secret = kind{"secret file", 0o077, "read or change it", "chmod 600", 64 << 10, false}
	// These files decide whom this node trusts: anybody may read them, but not write.
	public = kind{"file", 0o022, "change it, and with it whom this node trusts", "chmod go-w", 1 << 20, false}
)

func read(name string, k kind) ([]byte, error) {
	f, err := open(name, k)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, k.limit+1))
	switch {
	case err != nil:
		err = withoutPath(err)
	case int64(len(data)) > k.limit:
		err = k.tooLarge()
	case len(data) == 0 && !k.empty:
		err = errors.New("is empty")
	default:
		return data, nil
	}
	return nil, fmt.Errorf("%s %q: %w", k.what, name, err)
}

// open opens a file once and judges what was opened, so that nothing else can be put in its place in between.
func open(name string, k kind) (*os.File, error) {
	if privateKeyPattern.MatchString(name) {
		return nil, fmt.Errorf("the name of a %s %w", k.what, errKeyAsName)
	}
	path, err := Locate(name)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w", k.what, name, err)
	}
	// Without O_NONBLOCK to open a pipe would wait for somebody to write into it.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w%s", k.what, name, withoutPath(err), hiddenByUnit(path))
	}
	if err := judge(f, k); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("%s %q: %w", k.what, name, err)
	}
	return f, nil
}

// hiddenByUnit explains why perch does not see a file that is there: its unit says ProtectHome= and PrivateTmp=.
func hiddenByUnit(path string) string {
	for _, dir := range []string{"/root", "/home", "/run/user", "/tmp", "/var/tmp"} {
		if strings.HasPrefix(path, dir+"/") {
			return "; perch's service sees nothing below " + dir + ": put the file into /etc/perch"
		}
	}
	return ""
}

func judge(f *os.File, k kind) error {
	info, err := f.Stat()
	if err != nil {
		return withoutPath(err)
	}
	if !info.Mode().IsRegular() {
		return errors.New("is no regular file; name one")
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 0 && int(owner) != os.Geteuid() {
		return fmt.Errorf("belongs to user %d, who can change it: chown root %s", owner, f.Name())
	}
	if mode := info.Mode().Perm(); mode&k.forbidden != 0 {
		return fmt.Errorf("has mode %04o, so that others can %s: %s %s", mode, k.may, k.fix, f.Name())
	}
	if info.Size() > k.limit {
		return k.tooLarge()
	}
	return nil
}

func (k kind) tooLarge() error {
	return fmt.Errorf("is larger than %d KiB; is it the right file?", k.limit>>10)
}

// Locate returns the path of a file that is named like a secret.
func Locate(name string) (string, error) {
	if filepath.IsAbs(name) {
		return name, nil
	}
	if !IsBare(name) {
		return "", errors.New("must be an absolute path, or a bare name that LoadCredential= gives to perch's systemd unit")
	}
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if dir == "" {
		return "", fmt.Errorf("is a bare name, and $CREDENTIALS_DIRECTORY is not set: systemd gives its credentials (LoadCredential=%s:PATH) to perch's service alone. "+
			"In a shell, while that runs: CREDENTIALS_DIRECTORY=/run/credentials/perch.service perch …; or write the file's absolute path", name)
	}
	return filepath.Join(dir, name), nil
}

// privateKeyPattern matches a private key that was pasted in place of a file name. No message may quote such a name.
var privateKeyPattern = regexp.MustCompile(`(?i)AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]{40}|PRIVATE KEY-----`)

var errKeyAsName = errors.New("is a private key, not a path: write the key into a file with mode 0600, and name that file")

// Validate says why a file cannot be named so, or returns nil. It does not look whether it is there.
func Validate(name string) error {
	hasControl := strings.ContainsFunc(name, sanitize.IsControl)
	switch {
	case !hasControl && (filepath.IsAbs(name) || IsBare(name)):
		return nil
	case privateKeyPattern.MatchString(name):
		return errKeyAsName
	case hasControl:
		return errors.New("holds control characters")
	}
	return fmt.Errorf("is %q, must be an absolute path, or a bare name that LoadCredential= gives to perch's systemd unit", name)
}

// IsBare reports whether a name is looked up among systemd's credentials.
func IsBare(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsRune(name, filepath.Separator)
}

// Refused adds a note to a server's refusal of these secrets: when a new one takes effect, if not at once.
func Refused(err error, names ...string) error {
	for _, name := range names {
		if IsBare(name) {
			err = fmt.Errorf("%w; %s", err, Renewal(name))
		}
	}
	return err
}

// Renewal says when a new secret counts that is named by a bare name: systemd reads its credentials when it starts the service.
func Renewal(name string) string {
	return "systemd hands over a new " + name + " only when perch starts: systemctl restart perch"
}

// withoutPath removes the path, which the error has already.
func withoutPath(err error) error {
	if p, is := errors.AsType[*fs.PathError](err); is {
		return p.Err
	}
	return err
}
