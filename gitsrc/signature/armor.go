package signature

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// armor is one block between a BEGIN and an END line.
type armor struct {
	kind string // "PGP SIGNATURE"
	body []byte
	rest string // what follows the END line
}

// decodeArmor reads the block that text begins with. It knows only what gpg and ssh-keygen write: they, and the libraries, skip garbage each in
// their own way, and what one skips another may read.
func decodeArmor(text string) (armor, error) {
	next := func() (line string, ok bool) {
		line, text, ok = strings.Cut(text, "\n")
		return line, ok
	}
	first, _ := next()
	kind, ok := strings.CutPrefix(first, "-----BEGIN ")
	kind, ok2 := strings.CutSuffix(kind, "-----")
	if !ok || !ok2 {
		return armor{}, fmt.Errorf("the line %q is not the beginning of an armored block", sanitize.Text(first, 80))
	}
	pgp := strings.HasPrefix(kind, "PGP ")
	if pgp {
		for line, ok := next(); line != ""; line, ok = next() {
			if !ok || !strings.Contains(line, ": ") && !strings.HasSuffix(line, ":") {
				return armor{}, fmt.Errorf("the line %q is not an armor header, and no empty line ends them", sanitize.Text(line, 80))
			}
		}
	}
	var encoded strings.Builder
	sum := ""
	line, more := next()
	for ; more && !strings.HasPrefix(line, "-"); line, more = next() {
		switch {
		case sum != "" || len(line) > 96:
			return armor{}, fmt.Errorf("the line %q stands behind the armor's checksum or is too long", sanitize.Text(line, 80))
		case pgp && strings.HasPrefix(line, "="):
			sum = line[1:]
		default:
			encoded.WriteString(line)
		}
	}
	if line != "-----END "+kind+"-----" {
		return armor{}, fmt.Errorf("the line %q is where the armor should end", sanitize.Text(line, 80))
	}
	body, err := base64.StdEncoding.Strict().DecodeString(encoded.String())
	if err != nil || len(body) == 0 {
		return armor{}, errors.New("what is armored is not base64")
	}
	if sum != "" && sum != base64.StdEncoding.EncodeToString(crc24(body)) {
		return armor{}, errors.New("the armor's checksum is wrong")
	}
	return armor{kind, body, text}, nil
}

// only decodes the one block that text consists of.
func only(text []byte, kind string) ([]byte, error) {
	a, err := decodeArmor(string(text))
	if err == nil && a.kind != kind {
		err = fmt.Errorf("it is a %q", sanitize.Text(a.kind, 80))
	}
	// A forge leaves an empty line behind its signatures.
	if err == nil && strings.Trim(a.rest, " \n") != "" {
		err = errors.New("there is something behind it")
	}
	return a.body, err
}

// crc24 is the checksum of RFC 4880, section 6.1.
func crc24(b []byte) []byte {
	crc := uint32(0xb704ce)
	for _, c := range b {
		crc ^= uint32(c) << 16
		for range 8 {
			if crc <<= 1; crc&0x1000000 != 0 {
				crc ^= 0x1864cfb
			}
		}
	}
	return []byte{byte(crc >> 16), byte(crc >> 8), byte(crc)}
}
