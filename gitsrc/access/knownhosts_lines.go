package access

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/textfile"
)

// dsaKeyType is a key type that golang.org/x/crypto/ssh cannot parse but that still appears in old files.
const dsaKeyType = "ssh-dss"

// usableKnownHostsFiles returns the files that contain at least one usable key, and reports whether any file contains a
// DSA key. A malformed line is an error: the library would skip it, although it might revoke a key.
func usableKnownHostsFiles(files []string) (usable []string, hasDSAKeys bool, err error) {
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, false, err
		}
		hasUsableKey := false
		for i, line := range strings.Split(string(data), "\n") {
			keyType, err := parseKnownHostsLine(line)
			switch {
			case err != nil:
				return nil, false, fmt.Errorf("%s:%d: %w", file, i+1, err)
			case keyType == dsaKeyType:
				hasDSAKeys = true
			case keyType != "":
				hasUsableKey = true
			}
		}
		if hasUsableKey {
			usable = append(usable, file)
		}
	}
	return usable, hasDSAKeys, nil
}

// describeByteOrderMark returns a hint if one of the files starts with a byte order mark, which the library takes for a part
// of the first host name. The other lines of such a file work, so it is not an error.
func describeByteOrderMark(files []string) string {
	for _, file := range files {
		if data, err := os.ReadFile(file); err == nil && !bytes.Equal(textfile.Decode(data), data) {
			return "; line 1 of " + file + " cannot be used: remove the byte order mark at its start, and save it as UTF-8"
		}
	}
	return ""
}

// parseKnownHostsLine returns the key type of a line, or an empty string for a comment or blank line. See
// SSH_KNOWN_HOSTS FILE FORMAT in sshd(8).
func parseKnownHostsLine(line string) (keyType string, err error) {
	fields := strings.Fields(line)
	if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
		return "", nil
	}
	if fields[0] == "@cert-authority" || fields[0] == "@revoked" {
		fields = fields[1:]
	}
	if len(fields) < 3 || strings.HasPrefix(fields[0], "@") {
		return "", errors.New("expected an optional marker, host names, a key type and a key")
	}
	wire, err := base64.StdEncoding.DecodeString(fields[2])
	if err != nil {
		return "", err
	}
	if fields[1] == dsaKeyType {
		return dsaKeyType, nil
	}
	key, err := ssh.ParsePublicKey(wire)
	if err != nil {
		return "", err
	}
	if key.Type() != fields[1] {
		return "", fmt.Errorf("key type %s does not match the type declared on the line", key.Type())
	}
	return key.Type(), nil
}
