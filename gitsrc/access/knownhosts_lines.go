package access

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"
)

// dsaKeyType is a type that golang.org/x/crypto/ssh cannot parse, but that old files still hold.
const dsaKeyType = "ssh-dss"

// usableKnownHostsFiles returns the files that have at least one usable key, and whether any file has a DSA key. A damaged line is an error. The library
// would skip it, and that line might have revoked a key.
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

// parseKnownHostsLine returns the type of a line's key, or the empty string for a comment. The format is in sshd(8), SSH_KNOWN_HOSTS FILE FORMAT.
func parseKnownHostsLine(line string) (keyType string, err error) {
	fields := strings.Fields(line)
	if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
		return "", nil
	}
	if fields[0] == "@cert-authority" || fields[0] == "@revoked" {
		fields = fields[1:]
	}
	if len(fields) < 3 || strings.HasPrefix(fields[0], "@") {
		return "", errors.New("the line must have an optional marker, host names, a key type and a key")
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
		return "", fmt.Errorf("the key has the type %s, which the line does not name", key.Type())
	}
	return key.Type(), nil
}
