package sops

import (
	"bytes"
	"errors"
	"path"
	"regexp"
)

// format is a way to write a file. The metadata stands under the key sops in what is read.
type format struct {
	name  string
	read  func([]byte) ([]*node, error)
	write func(*output, []*node) error
}

var (
	formatYAML   = format{"yaml", readYAML, writeYAML}
	formatJSON   = format{"json", readJSON, writeJSON}
	formatDotenv = format{"dotenv", readDotenv, writeDotenv}
	formatINI    = format{"ini", readINI, writeINI}
	formatBinary = format{"binary", readBinary, writeBinary}
)

// formats are sops's, by the endings of names.
var formats = map[string]format{".yaml": formatYAML, ".yml": formatYAML, ".json": formatJSON, ".env": formatDotenv, ".ini": formatINI}

// marks tell formats apart where a name does not. sops reads all other files as binary ones, which it writes as JSON.
var marks = []struct {
	text *regexp.Regexp
	format
}{
	{regexp.MustCompile(`(?m)^sops:$`), formatYAML},
	{regexp.MustCompile(`(?m)^\[sops\]$`), formatINI},
	{regexp.MustCompile(`(?m)^sops_mac=`), formatDotenv},
}

func formatOf(name string, text []byte) format {
	if f, known := formats[path.Ext(name)]; known {
		return f
	}
	for _, mark := range marks {
		if mark.text.Match(text) {
			return mark.format
		}
	}
	return formatBinary
}

// read reads all of a file that needs no key.
func read(name string, text []byte) (*file, error) {
	// Whatever holds many values has a comma or a line for each.
	if len(text) > largest || bytes.Count(text, []byte(","))+bytes.Count(text, []byte("\n")) > most {
		return nil, errTooLarge
	}
	normalized := asWritten(text)
	format := formatOf(name, normalized)
	if IsUTF16(text) && format.name != formatYAML.name { // Only the YAML parser decodes UTF-16.
		return nil, errors.New("is encoded in UTF-16, which sops cannot decrypt: save it as UTF-8")
	}
	f, err := parse(format, normalized)
	if err != nil {
		return nil, err
	}
	f.hasAmbiguousBOM = format.name == formatDotenv.name && bytes.HasPrefix(text, []byte(byteOrderMark))
	return f, nil
}

const byteOrderMark = "\ufeff"

// parse splits a text into its documents and the metadata of sops.
func parse(format format, text []byte) (*file, error) {
	f := &file{format: format}
	var err error
	if f.documents, err = f.format.read(text); err != nil {
		return nil, err
	}
	var written any
	for i, document := range f.documents {
		if format.name == formatDotenv.name {
			written = takeDotenvMetadata(document)
		} else if found := document.take("sops"); i == 0 {
			written = found // sops repeats it in each document
		}
	}
	f.metadata, err = newMetadata(written)
	return f, err
}

// asWritten undoes what an editor on Windows, or Git's autocrlf, does to a whole file. sops ends lines with \n alone, whatever the values are.
func asWritten(text []byte) []byte {
	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	if bytes.Count(text, []byte("\r\n")) == bytes.Count(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	}
	return text
}
