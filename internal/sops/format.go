package sops

import (
	"bytes"
	"errors"
	"path"
	"regexp"

	"github.com/perch-gitops/perch/internal/textfile"
)

// format is a file format that sops supports. Its read function returns the metadata under the key "sops".
type format struct {
	name  string
	read  func([]byte) ([]*node, error)
	write func(*limitedBuffer, []*node) error
	// checkKeys rejects the duplicate keys of a document that the format does not allow.
	checkKeys func(*node) error
}

var (
	formatYAML   = format{"yaml", readYAML, writeYAML, checkYAMLKeys}
	formatJSON   = format{"json", readJSON, writeJSON, checkJSONKeys}
	formatDotenv = format{"dotenv", readDotenv, writeDotenv, checkDotenvKeys}
	formatINI    = format{"ini", readINI, writeINI, checkINIKeys}
	formatBinary = format{"binary", readBinary, writeBinary, checkBinaryKeys}
)

// formatsByExtension maps file extensions to formats in the same way as sops.
var formatsByExtension = map[string]format{".yaml": formatYAML, ".yml": formatYAML, ".json": formatJSON, ".env": formatDotenv, ".ini": formatINI}

// formatMarkers identifies the format by content if the extension is unknown. sops treats all other files as binary and
// stores them as JSON.
var formatMarkers = []struct {
	pattern *regexp.Regexp
	format
}{
	{regexp.MustCompile(`(?m)^sops:$`), formatYAML},
	{regexp.MustCompile(`(?m)^\[sops\]$`), formatINI},
	{regexp.MustCompile(`(?m)^sops_mac=`), formatDotenv},
}

func detectFormat(name string, text []byte) format {
	if f, known := formatsByExtension[path.Ext(name)]; known {
		return f
	}
	for _, marker := range formatMarkers {
		if marker.pattern.Match(text) {
			return marker.format
		}
	}
	return formatBinary
}

// readFile parses an encrypted file without decrypting it.
func readFile(name string, text []byte) (*file, error) {
	// Every value needs a comma or a line of its own, so counting those bounds the number of values.
	if len(text) > maxFileBytes || bytes.Count(text, []byte(","))+bytes.Count(text, []byte("\n")) > maxValues {
		return nil, errTooLarge
	}
	decoded := textfile.Decode(text)
	normalized := normalizeLineEndings(decoded)
	format := detectFormat(name, normalized)
	if format.name == formatYAML.name {
		// In this order, UTF-16 keeps its CRLF. The parser accepts those, and the digest of a stored file depends on them.
		normalized = textfile.Decode(normalizeLineEndings(text))
	}
	f, err := parse(format, normalized)
	if err != nil && bytes.IndexByte(decoded, 0) >= 0 {
		return nil, errors.New("contains a NUL byte, so it is binary, or UTF-16 without a byte order mark: save it as UTF-8")
	}
	if err != nil {
		return nil, err
	}
	if hasBOM := !bytes.Equal(decoded, text); hasBOM && format.name == formatDotenv.name {
		f.textWithBOM = append([]byte("\ufeff"), normalized...)
	}
	return f, nil
}

// parse splits text into its documents and the sops metadata.
func parse(format format, text []byte) (*file, error) {
	f := &file{format: format}
	var err error
	if f.documents, err = f.format.read(text); err != nil {
		return nil, err
	}
	var rawMetadata any
	for i, document := range f.documents {
		if f.duplicateKeyErr == nil {
			f.duplicateKeyErr = format.checkKeys(document)
		}
		if format.name == formatDotenv.name {
			rawMetadata = takeDotenvMetadata(document)
		} else if found := document.take("sops"); i == 0 {
			rawMetadata = found // sops repeats the metadata in every document.
		}
	}
	f.metadata, err = newMetadata(rawMetadata)
	return f, err
}

// normalizeLineEndings removes the CRLF line endings that a Windows editor or Git's autocrlf adds to a whole file. sops
// always ends lines with \n, regardless of the values.
func normalizeLineEndings(text []byte) []byte {
	if bytes.Count(text, []byte("\r\n")) == bytes.Count(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	}
	return text
}
