package signature

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// allowedSigner is a line of an allowed signers file. See ALLOWED SIGNERS in ssh-keygen(1).
type allowedSigner struct {
	line int
	// principals is a comma-separated list of patterns.
	principals string
	// isAuthority is true if the key signs certificates rather than commits.
	isAuthority bool
	// namespaces is a comma-separated list of patterns. If it is empty, all namespaces are allowed.
	namespaces string
	validAfter time.Time
	// validBefore is zero if the key does not expire.
	validBefore time.Time
	// key is the public key in SSH wire format.
	key []byte
}

// parseAllowedSigners parses an allowed signers file like parse_principals_key_and_options in OpenSSH's sshsig.c.
// Whereas ssh-keygen either stops at an invalid line or skips it, depending on the principal, this function rejects the
// whole file.
func parseAllowedSigners(content string) ([]allowedSigner, error) {
	var signers []allowedSigner
	for i, line := range strings.Split(content, "\n") {
		line = strings.Trim(line, " \t\r")
		if line == "" || line[0] == '#' {
			continue
		}
		signer, err := parseAllowedSigner(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w; see ALLOWED SIGNERS in ssh-keygen(1) for the format", i+1, err)
		}
		signer.line = i + 1
		signers = append(signers, signer)
	}
	return signers, nil
}

// A line consists of principals (optionally quoted), optional options with quoted values, and a key.
var (
	principalsPattern = regexp.MustCompile(`^(?:"([^"]+)"|([^ \t"]+))[ \t]+(.*)$`)
	optionsPattern    = regexp.MustCompile(`^((?:[^ \t"]|"[^"]*")+)[ \t]+(.*)$`)
	optionPattern     = regexp.MustCompile(`^([^,="]+)(="([^"\\]*)")?(,|$)`)
)

func parseAllowedSigner(line string) (s allowedSigner, err error) {
	if strings.ContainsAny(line, "\x00\v\f\r") {
		return s, errors.New("contains a control character")
	}
	parts := principalsPattern.FindStringSubmatch(line)
	if parts == nil {
		return s, errors.New("expected principals, options and a key, with balanced quotes around the principals")
	}
	s.principals = parts[1] + parts[2]
	if s.key, err = parsePublicKey(parts[3]); err == nil {
		return s, nil
	}
	if parts = optionsPattern.FindStringSubmatch(parts[3]); parts == nil {
		return s, err
	}
	if err := s.parseOptions(parts[1]); err != nil {
		return s, err
	}
	s.key, err = parsePublicKey(parts[2])
	return s, err
}

// parsePublicKey parses a key of the form "type base64 comment" and returns it in wire format.
func parsePublicKey(text string) ([]byte, error) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return nil, errors.New("missing public key")
	}
	wire, err := base64.StdEncoding.Strict().DecodeString(fields[1])
	if err != nil {
		return nil, fmt.Errorf("%q is not a public key", sanitize.Text(fields[0], 80))
	}
	if fields[0] == dsaKeyType && isDSAKey(wire) {
		return wire, nil
	}
	key, err := ssh.ParsePublicKey(wire)
	if err != nil {
		return nil, fmt.Errorf("parse public key %q: %w", sanitize.Text(fields[0], 80), err)
	}
	_, isCertificate := key.(*ssh.Certificate)
	isPlainKey := !isCertificate && key.Type() == fields[0]
	if !isPlainKey || !bytes.Equal(key.Marshal(), wire) {
		return nil, fmt.Errorf("public key %q is a certificate or does not match its declared type", sanitize.Text(fields[0], 80))
	}
	return wire, nil
}

func (s *allowedSigner) parseOptions(text string) error {
	seen := map[string]bool{}
	for more := true; more; {
		parts := optionPattern.FindStringSubmatch(text)
		if parts == nil {
			return fmt.Errorf("malformed options %q: values must be quoted and the list must end with an option", sanitize.Text(text, 80))
		}
		name := strings.ToLower(parts[1])
		if seen[name] {
			return fmt.Errorf("duplicate option %q", sanitize.Text(name, 80))
		}
		seen[name] = true
		if err := s.setOption(name, parts[3], parts[2] != ""); err != nil {
			return err
		}
		text = text[len(parts[0]):]
		more = parts[4] == ","
	}
	hasBothLimits := !s.validAfter.IsZero() && !s.validBefore.IsZero()
	if hasBothLimits && !s.validAfter.Before(s.validBefore) {
		return errors.New("valid-before must be later than valid-after")
	}
	return nil
}

func (s *allowedSigner) setOption(name, value string, hasValue bool) (err error) {
	switch {
	case name == "cert-authority" && !hasValue:
		s.isAuthority = true
	case name == "namespaces" && value != "":
		s.namespaces = value
	case name == "valid-after" && hasValue:
		s.validAfter, err = parseTime(value)
	case name == "valid-before" && hasValue:
		s.validBefore, err = parseTime(value)
	default:
		err = fmt.Errorf("option %q is unknown or has no value", sanitize.Text(name, 80))
	}
	return err
}

// parseTime parses YYYYMMDD[Z] or YYYYMMDDHHMM[SS][Z]. Without Z, the time is in the node's local time zone.
func parseTime(text string) (time.Time, error) {
	digits, utc := strings.CutSuffix(text, "Z")
	zone := time.Local
	if utc {
		zone = time.UTC
	}
	layout, ok := map[int]string{8: "20060102", 12: "200601021504", 14: "20060102150405"}[len(digits)]
	if !ok || strings.Trim(digits, "0123456789") != "" {
		return time.Time{}, fmt.Errorf("invalid time %q; use YYYYMMDD or YYYYMMDDHHMM, with a Z suffix for UTC", sanitize.Text(text, 80))
	}
	t, err := time.ParseInLocation(layout, digits, zone)
	if err != nil || t.Unix() <= 0 {
		return time.Time{}, fmt.Errorf("time %q is out of range", sanitize.Text(text, 80))
	}
	return t, nil
}
