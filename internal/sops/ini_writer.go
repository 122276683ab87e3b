package sops

import (
	"cmp"
	"strings"

	"gopkg.in/ini.v1"
)

// maxINIEntries limits the keys and comments of a section, because the library takes quadratic time to add keys. A file
// within maxFileBytes has no room for that many encrypted values.
const maxINIEntries = 20_000

// writeINI writes a document with the library that sops uses.
func writeINI(out *limitedBuffer, documents []*node) error {
	// A stored revision may repeat a key; see Digest.
	file := ini.Empty(ini.LoadOptions{AllowNonUniqueSections: true, AllowShadows: true, AllowDuplicateShadowValues: true})
	section := file.Section(ini.DefaultSection)
	paddedBytes := 0
	for i, e := range documents[0].entries {
		content, isSection := e.value.(*node)
		if !isSection {
			return errUnsupportedValue
		}
		// The library pads each key to the longest of its section, and builds all text before out can limit it.
		paddedBytes += measurePaddedKeys(content)
		if paddedBytes > maxFileBytes || len(content.entries) > maxINIEntries {
			return errTooLarge
		}
		if i > 0 {
			var err error
			if section, err = file.NewSection(e.key); err != nil {
				return errUnsupportedValue
			}
		}
		if err := fillINISection(section, content); err != nil {
			return err
		}
	}
	_, err := file.WriteTo(out)
	return err
}

func measurePaddedKeys(section *node) int {
	var count, width int
	for _, e := range section.entries {
		if _, isComment := e.value.(comment); !isComment {
			count++
			width = max(width, len(e.key))
		}
	}
	return count * width
}

// fillINISection adds the keys to a section. A comment belongs to the key before it, or otherwise to the section.
func fillINISection(section *ini.Section, content *node) error {
	target := &section.Comment
	for _, e := range content.entries {
		if c, isComment := e.value.(comment); isComment {
			*target = markEmptyLines(c.text)
			continue
		}
		text, err := formatFlatScalar(e.value)
		if err != nil {
			return err
		}
		key, err := section.NewKey(e.key, text)
		if err != nil {
			return errUnsupportedValue
		}
		target = &key.Comment
	}
	return nil
}

// markEmptyLines turns the empty lines of a comment into comment lines, because the library panics on them.
func markEmptyLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = cmp.Or(line, ";")
	}
	return strings.Join(lines, "\n")
}
