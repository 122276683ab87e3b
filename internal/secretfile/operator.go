package secretfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
)

// UseServiceCredentials lets a command read the systemd credentials of the running service, if it has any. See
// "Credentials" in systemd.exec(5).
func UseServiceCredentials() error {
	const variable, dir = "CREDENTIALS_DIRECTORY", "/run/credentials/perch.service"
	if _, err := os.Stat(dir); err == nil && os.Getenv(variable) == "" {
		return os.Setenv(variable, dir)
	}
	return nil
}

// ReadArgument reads a secret that an operator has named on the command line. Unlike Read, it returns the content unchanged,
// and accepts a relative path, a file of the user who has run sudo, and a pipe, for whose writer it waits.
func ReadArgument(path string) ([]byte, error) {
	p := secretPolicy
	p.allowSudoUser = true
	if privateKeyPattern.MatchString(path) {
		return nil, fmt.Errorf("%s name %w", p.label, errKeyAsName)
	}
	data, err := readArgument(path, p)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w", p.label, path, unwrapPathError(err))
	}
	return data, nil
}

func readArgument(path string, p policy) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	info, err := f.Stat()
	if err == nil && info.Mode().Type() != fs.ModeNamedPipe {
		err = checkFile(f, p)
	}
	if err != nil {
		return nil, err
	}
	return ReadStream(f)
}

// ReadStream reads a secret until the end of r, within the size limit of Read.
func ReadStream(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, secretPolicy.maxBytes+1))
	if int64(len(data)) > secretPolicy.maxBytes {
		return nil, secretPolicy.newTooLargeError()
	}
	return data, err
}
