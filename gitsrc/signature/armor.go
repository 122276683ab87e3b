package signature

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// armorBlock is a decoded ASCII-armored block.
type armorBlock struct {
	// kind is the label in the BEGIN line, such as "PGP SIGNATURE".
	kind string
	body []byte
	// rest is the text after the END line.
	rest string
}

// decodeArmor decodes the armored block at the start of text. It accepts only the format that gpg and ssh-keygen
// produce, because these tools and the Go libraries each skip invalid input differently, and data that one skips might
// be interpreted by another.
func decodeArmor(text string) (armorBlock, error) {
	next := func() (line string, ok bool) {
		line, text, ok = strings.Cut(text, "\n")
		return line, ok
	}
	first, _ := next()
	kind, hasPrefix := strings.CutPrefix(first, "-----BEGIN ")
	kind, hasSuffix := strings.CutSuffix(kind, "-----")
	if !hasPrefix || !hasSuffix {
		return armorBlock{}, fmt.Errorf("line %q is not the start of an armored block", sanitize.Text(first, 80))
	}
	isPGP := strings.HasPrefix(kind, "PGP ")
	if isPGP {
		for line, ok := next(); line != ""; line, ok = next() {
			isHeader := strings.Contains(line, ": ") || strings.HasSuffix(line, ":")
			if !ok || !isHeader {
				return armorBlock{}, fmt.Errorf("expected an armor header or an empty line, got %q", sanitize.Text(line, 80))
			}
		}
	}
	var encoded strings.Builder
	checksum := ""
	line, more := next()
	for ; more && !strings.HasPrefix(line, "-"); line, more = next() {
		switch {
		case checksum != "" || len(line) > 96:
			return armorBlock{}, fmt.Errorf("line %q follows the armor checksum or is too long", sanitize.Text(line, 80))
		case isPGP && strings.HasPrefix(line, "="):
			checksum = line[1:]
		default:
			encoded.WriteString(line)
		}
	}
	if line != "-----END "+kind+"-----" {
		return armorBlock{}, fmt.Errorf("expected the end of the armored block, got %q", sanitize.Text(line, 80))
	}
	body, err := base64.StdEncoding.Strict().DecodeString(encoded.String())
	if err != nil || len(body) == 0 {
		return armorBlock{}, errors.New("armored data is not valid base64")
	}
	if checksum != "" && checksum != base64.StdEncoding.EncodeToString(crc24(body)) {
		return armorBlock{}, errors.New("armor checksum mismatch")
	}
	return armorBlock{kind, body, text}, nil
}

// decodeSingleBlock decodes text, which must consist of exactly one armored block of the given kind.
func decodeSingleBlock(text []byte, kind string) ([]byte, error) {
	a, err := decodeArmor(string(text))
	if err == nil && a.kind != kind {
		err = fmt.Errorf("unexpected block type %q", sanitize.Text(a.kind, 80))
	}
	// Some hosting services append an empty line to their signatures.
	if err == nil && strings.Trim(a.rest, " \n") != "" {
		err = errors.New("trailing data after the armored block")
	}
	return a.body, err
}

// crc24 computes the checksum defined in RFC 4880, section 6.1.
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
