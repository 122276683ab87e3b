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

// allowedSigner is one line of an allowed signers file: ssh-keygen(1), ALLOWED SIGNERS.
type allowedSigner struct {
	line       int
	principals string // patterns, separated by commas
	authority  bool   // the key signs certificates, not commits
	namespaces string // patterns; all if empty
	after      time.Time
	before     time.Time // zero: for ever
	key        []byte    // in wire format
}

// parseAllowedSigners reads a file as parse_principals_key_and_options of OpenSSH's sshsig.c does. ssh-keygen stops at a bad line, or passes over it,
// depending on whom it looks for; here the whole file is refused.
func parseAllowedSigners(content string) ([]allowedSigner, error) {
	var signers []allowedSigner
	for i, line := range strings.Split(content, "\n") {
		line = strings.Trim(line, " \t\r")
		if line == "" || line[0] == '#' {
			continue
		}
		signer, err := parseAllowedSigner(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w; mend the line (ssh-keygen(1), ALLOWED SIGNERS)", i+1, err)
		}
		signer.line = i + 1
		signers = append(signers, signer)
	}
	return signers, nil
}

// A line has principals, which may stand in quotes, perhaps options, whose values do, and a key.
var (
	principalsFirst = regexp.MustCompile(`^(?:"([^"]+)"|([^ \t"]+))[ \t]+(.*)$`)
	optionsFirst    = regexp.MustCompile(`^((?:[^ \t"]|"[^"]*")+)[ \t]+(.*)$`)
	oneOption       = regexp.MustCompile(`^([^,="]+)(="([^"\\]*)")?(,|$)`)
)

func parseAllowedSigner(line string) (s allowedSigner, err error) {
	if strings.ContainsAny(line, "\x00\v\f\r") {
		return s, errors.New("it holds a control character")
	}
	parts := principalsFirst.FindStringSubmatch(line)
	if parts == nil {
		return s, errors.New("it is not: principals, options, key; or the quotes of the principals do not end")
	}
	s.principals = parts[1] + parts[2]
	if s.key, err = parseKey(parts[3]); err == nil {
		return s, nil
	}
	if parts = optionsFirst.FindStringSubmatch(parts[3]); parts == nil {
		return s, err
	}
	if err := s.parseOptions(parts[1]); err != nil {
		return s, err
	}
	s.key, err = parseKey(parts[2])
	return s, err
}

// parseKey reads "type base64 comment".
func parseKey(text string) ([]byte, error) {
	fields := strings.Fields(text)
	if len(fields) < 2 {
		return nil, errors.New("there is no public key in it")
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
		return nil, fmt.Errorf("the public key %q cannot be read: %w", sanitize.Text(fields[0], 80), err)
	}
	if _, ok := key.(*ssh.Certificate); ok || key.Type() != fields[0] || !bytes.Equal(key.Marshal(), wire) {
		return nil, fmt.Errorf("the public key %q is a certificate or of another type", sanitize.Text(fields[0], 80))
	}
	return wire, nil
}

func (s *allowedSigner) parseOptions(text string) error {
	seen := map[string]bool{}
	for more := true; more; {
		parts := oneOption.FindStringSubmatch(text)
		if parts == nil {
			return fmt.Errorf("%q is not an option, with its value in quotes, or does not end with one", sanitize.Text(text, 80))
		}
		name := strings.ToLower(parts[1])
		if seen[name] {
			return fmt.Errorf("the option %q is there twice", sanitize.Text(name, 80))
		}
		seen[name] = true
		if err := s.option(name, parts[3], parts[2] != ""); err != nil {
			return err
		}
		text, more = text[len(parts[0]):], parts[4] == ","
	}
	if !s.after.IsZero() && !s.before.IsZero() && !s.after.Before(s.before) {
		return errors.New("valid-before is not after valid-after")
	}
	return nil
}

func (s *allowedSigner) option(name, value string, hasValue bool) (err error) {
	switch {
	case name == "cert-authority" && !hasValue:
		s.authority = true
	case name == "namespaces" && value != "":
		s.namespaces = value
	case name == "valid-after" && hasValue:
		s.after, err = parseTime(value)
	case name == "valid-before" && hasValue:
		s.before, err = parseTime(value)
	default:
		err = fmt.Errorf("the option %q is not known, or has no value", sanitize.Text(name, 80))
	}
	return err
}

// parseTime reads YYYYMMDD[Z] or YYYYMMDDHHMM[SS][Z], in the node's time zone without Z.
func parseTime(text string) (time.Time, error) {
	digits, utc := strings.CutSuffix(text, "Z")
	zone := time.Local
	if utc {
		zone = time.UTC
	}
	layout, ok := map[int]string{8: "20060102", 12: "200601021504", 14: "20060102150405"}[len(digits)]
	if !ok || strings.Trim(digits, "0123456789") != "" {
		return time.Time{}, fmt.Errorf("%q is not a time; write YYYYMMDD or YYYYMMDDHHMM, and Z for UTC", sanitize.Text(text, 80))
	}
	at, err := time.ParseInLocation(layout, digits, zone)
	if err != nil || at.Unix() <= 0 {
		return time.Time{}, fmt.Errorf("%q is not a time of this epoch", sanitize.Text(text, 80))
	}
	return at, nil
}
