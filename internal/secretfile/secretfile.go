// Package secretfile reads secrets and trust files, such as CA certificates and signing keys. Files are read on every
// use, and are rejected if other users can modify them or, in the case of secrets, read them.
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
	"strconv"
	"strings"
	"syscall"
	"unicode"

	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/textfile"
)

// Read returns the text of a secret file, decoded by textfile.Decode and without trailing line breaks. It keeps spaces,
// which may be part of a password; see ReadToken and WhitespaceHint.
//
// The name is an absolute path, or a bare name that is resolved in $CREDENTIALS_DIRECTORY (see LoadCredential= in
// systemd.exec(5)). Symbolic links are followed, and the checks apply to their target. The file must be a regular file of
// 1 byte to 64 KiB, must be owned by root or the current user, and must not grant any permissions to other users. Errors
// include a suggested fix, and the file name unless it may be the secret itself; see Quote.
func Read(name string) ([]byte, error) {
	data, err := readText(name, secretPolicy)
	if err != nil {
		return nil, err
	}
	return trimLineBreaks(name, data)
}

// ReadBinary is like Read for a secret that may be random bytes, such as the key of an HMAC. It never decodes UTF-16,
// because one such secret in 32,768 starts like it.
func ReadBinary(name string) ([]byte, error) {
	data, err := readFile(name, secretPolicy)
	if err != nil {
		return nil, err
	}
	return trimLineBreaks(name, bytes.TrimPrefix(data, []byte("\ufeff")))
}

func trimLineBreaks(name string, data []byte) ([]byte, error) {
	if data = bytes.TrimRight(data, "\r\n"); len(data) == 0 {
		return nil, fmt.Errorf("secret file %q: is empty; write the secret to it", name)
	}
	return data, nil
}

// ReadLine is like Read, but returns an error unless the secret is one line of text.
func ReadLine(name string) ([]byte, error) {
	data, err := Read(name)
	if err != nil {
		return nil, err
	}
	return checkLine(name, data)
}

// ReadToken is like ReadLine, but also drops the whitespace around the secret. Use it for tokens and URLs, which cannot start
// or end with whitespace but are often pasted with it.
func ReadToken(name string) ([]byte, error) {
	data, err := Read(name)
	if err != nil {
		return nil, err
	}
	return checkLine(name, bytes.TrimFunc(data, isBlank))
}

func isBlank(r rune) bool { return unicode.IsSpace(r) || sanitize.IsInvisible(r) }

func checkLine(name string, data []byte) ([]byte, error) {
	switch {
	case len(data) == 0:
		return nil, fmt.Errorf("secret file %q: is empty; write the secret to it", name)
	case bytes.ContainsFunc(data, sanitize.IsControl):
		return nil, fmt.Errorf("secret file %q: must contain only the secret, on a single line and without control characters; save it as UTF-8", name)
	}
	return data, nil
}

// WhitespaceHint returns a possible reason why a secret from Read or ReadLine was rejected, or an empty string.
func WhitespaceHint(name string) string {
	data, err := Read(name)
	if err != nil || len(bytes.TrimFunc(data, isBlank)) == len(data) {
		return ""
	}
	return fmt.Sprintf("secret file %q starts or ends with whitespace, which counts as part of the secret", name)
}

// WithWhitespaceHint annotates an authentication error with the WhitespaceHint of a file, if there is one.
func WithWhitespaceHint(err error, name string) error {
	if hint := WhitespaceHint(name); hint != "" {
		return fmt.Errorf("%w; %s", err, hint)
	}
	return err
}

// ReadPublic reads a file that may be world-readable but must be writable only by its owner, such as a CA bundle. The
// name is resolved as in Read.
func ReadPublic(name string) ([]byte, error) { return readText(name, publicPolicy) }

// ReadTrusted is like ReadPublic, but has a custom size limit and accepts an empty file.
func ReadTrusted(name string, maxBytes int64) ([]byte, error) {
	p := publicPolicy
	p.maxBytes = maxBytes
	p.allowEmpty = true
	return readText(name, p)
}

// OpenPublic opens a file with the same ownership and permission checks as ReadPublic.
func OpenPublic(name string) (*os.File, error) { return openFile(name, publicPolicy) }

// policy defines the requirements for a type of file.
type policy struct {
	// label describes the type of file in errors.
	label string
	// forbiddenPerm holds the permission bits that must not be set.
	forbiddenPerm fs.FileMode
	// risk describes what the forbidden permissions would allow other users to do.
	risk string
	// fixCommand is the command that removes the forbidden permissions.
	fixCommand string
	maxBytes   int64
	allowEmpty bool
	// allowSudoUser admits a file of the user who has run sudo.
	allowSudoUser bool
}

var (
	secretPolicy = policy{
		label:         "secret file",
		forbiddenPerm: 0o077,
		risk:          "read or modify it",
		fixCommand:    "chmod 600",
		maxBytes:      64 << 10,
	}
	// publicPolicy applies to trust files, which other users may read but not modify.
	publicPolicy = policy{
		label:         "file",
		forbiddenPerm: 0o022,
		risk:          "modify it and change what this node trusts",
		fixCommand:    "chmod go-w",
		maxBytes:      1 << 20,
	}
)

func readText(name string, p policy) ([]byte, error) {
	data, err := readFile(name, p)
	if err != nil {
		return nil, err
	}
	return textfile.Decode(data), nil
}

func readFile(name string, p policy) ([]byte, error) {
	f, err := openFile(name, p)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, p.maxBytes+1))
	switch {
	case err != nil:
		err = unwrapPathError(err)
	case int64(len(data)) > p.maxBytes:
		err = p.newTooLargeError()
	case len(data) == 0 && !p.allowEmpty:
		err = errors.New("is empty")
	default:
		return data, nil
	}
	return nil, fmt.Errorf("%s %q: %w", p.label, name, err)
}

// openFile opens a file and checks the open descriptor, so that the file cannot be replaced between the check and its
// use.
func openFile(name string, p policy) (*os.File, error) {
	if privateKeyPattern.MatchString(name) {
		return nil, fmt.Errorf("%s name %w", p.label, errKeyAsName)
	}
	path, err := ResolvePath(name)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", p.label, Quote(name), err)
	}
	// Without O_NONBLOCK, opening a named pipe would block until it has a writer.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil && IsCredentialName(name) && !IsKnownName(name) {
		return nil, fmt.Errorf("%s %s: %w; it %s", p.label, Quote(name), unwrapPathError(err), nameRequirement)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w%s", p.label, Quote(name), unwrapPathError(err), sandboxHint(path))
	}
	if err := checkFile(f, p); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("%s %q: %w", p.label, name, err)
	}
	return f, nil
}

// sandboxHint returns a hint if path is hidden from the service by ProtectHome= or PrivateTmp= in its systemd unit.
func sandboxHint(path string) string {
	if dir := paths.FindHiddenDir(path); dir != "" {
		return "; the perch service cannot access files under " + dir + ": move the file to /etc/perch"
	}
	return ""
}

func checkFile(f *os.File, p policy) error {
	info, err := f.Stat()
	if err != nil {
		return unwrapPathError(err)
	}
	if !info.Mode().IsRegular() {
		return errors.New("is not a regular file")
	}
	if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 0 && int(owner) != os.Geteuid() && !p.isSudoUser(owner) {
		return fmt.Errorf("is owned by user %d, who can modify it: run chown root %s", owner, f.Name())
	}
	if mode := info.Mode().Perm(); mode&p.forbiddenPerm != 0 {
		return fmt.Errorf("has mode %04o, which allows other users to %s: run %s %s", mode, p.risk, p.fixCommand, f.Name())
	}
	if info.Size() > p.maxBytes {
		return p.newTooLargeError()
	}
	return nil
}

func (p policy) isSudoUser(uid uint32) bool {
	return p.allowSudoUser && os.Geteuid() == 0 && os.Getenv("SUDO_UID") == strconv.FormatUint(uint64(uid), 10)
}

func (p policy) newTooLargeError() error {
	return fmt.Errorf("exceeds %d KiB; check that it is the right file", p.maxBytes>>10)
}

const nameRequirement = "must be an absolute path or the name of a systemd credential (LoadCredential=) of the perch service"

// ResolvePath returns the path of a file that is given as an absolute path or as the name of a systemd credential.
func ResolvePath(name string) (string, error) {
	if filepath.IsAbs(name) {
		return name, nil
	}
	if !IsCredentialName(name) {
		return "", errors.New(nameRequirement)
	}
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if dir == "" {
		return "", errors.New("is a credential name, but $CREDENTIALS_DIRECTORY is not set: " +
			"systemd provides credentials (LoadCredential=NAME:PATH) only to the perch service; " +
			"set CREDENTIALS_DIRECTORY=/run/credentials/perch.service while the service is running, or use an absolute path")
	}
	return filepath.Join(dir, name), nil
}

// privateKeyPattern matches a private key that was pasted in place of a file name. Such a value must never appear in a
// message.
var privateKeyPattern = regexp.MustCompile(`(?i)AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]{40}|PRIVATE KEY-----`)

var errKeyAsName = errors.New("is a private key, not a path: write the key to a file with mode 0600 and specify that file")

// Validate returns an error if name is neither an absolute path nor a credential name. It does not check that the file
// exists. The error omits the name, which may be the secret itself.
func Validate(name string) error {
	hasControl := strings.ContainsFunc(name, sanitize.IsControl)
	switch {
	case !hasControl && (filepath.IsAbs(name) || IsCredentialName(name)):
		return nil
	case privateKeyPattern.MatchString(name):
		return errKeyAsName
	case hasControl:
		return errors.New("must not contain control characters")
	}
	return errors.New(nameRequirement)
}

// IsCredentialName reports whether name is a bare file name, which refers to a systemd credential.
func IsCredentialName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsRune(name, filepath.Separator)
}

// WithRotationHint annotates an authentication error with a RotationHint for each of the names that refers to a systemd
// credential.
func WithRotationHint(err error, names ...string) error {
	for _, name := range names {
		if IsCredentialName(name) {
			err = fmt.Errorf("%w; %s", err, RotationHint(name))
		}
	}
	return err
}

// RotationHint explains that a rotated systemd credential takes effect only after a restart, because systemd loads
// credentials when it starts the service.
func RotationHint(name string) string {
	return "systemd loads credential " + name + " only when perch starts: run systemctl restart perch after updating it"
}

// unwrapPathError strips the path from an *fs.PathError, because the caller's message already includes it.
func unwrapPathError(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}
