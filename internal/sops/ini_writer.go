package sops

import "strings"

// writeINI writes a document with the same alignment and quoting as gopkg.in/ini.v1.
func writeINI(out *limitedBuffer, documents []*node) error {
	for i, s := range documents[0].entries {
		section, ok := s.value.(*node)
		if !ok {
			return errUnsupportedValue
		}
		entries := section.entries
		if len(entries) > 0 {
			if c, ok := entries[0].value.(comment); ok {
				writeINIComment(out, c.text, false)
				entries = entries[1:]
			}
		}
		if i == 0 && len(entries) == 0 {
			continue // The default section is empty.
		}
		if i > 0 {
			out.add("[", s.key, "]\n")
		}
		if err := writeINIEntries(out, entries); err != nil {
			return err
		}
		if i < len(documents[0].entries)-1 {
			out.add("\n")
		}
	}
	return nil
}

func writeINIEntries(out *limitedBuffer, entries []entry) error {
	width := 0
	for _, e := range entries {
		if _, ok := e.value.(comment); !ok {
			width = max(width, len(quoteINIKey(e.key)))
		}
	}
	for i, e := range entries {
		if _, ok := e.value.(comment); ok {
			continue
		}
		if i+1 < len(entries) {
			if c, ok := entries[i+1].value.(comment); ok {
				writeINIComment(out, c.text, true)
			}
		}
		text, err := formatFlatScalar(e.value)
		if err != nil {
			return err
		}
		quote := ""
		switch {
		case strings.ContainsAny(text, "\n`"):
			quote = `"""`
		case strings.ContainsAny(text, "#;"):
			quote = "`"
		case strings.TrimSpace(text) != text:
			quote = `"`
		}
		key := quoteINIKey(e.key)
		out.add(key, strings.Repeat(" ", width-len(key)), " = ", quote, text, quote, "\n")
		// Stop early, because one long key pads every line.
		if out.overflowed {
			return errTooLarge
		}
	}
	return nil
}

func quoteINIKey(key string) string {
	switch {
	case strings.ContainsAny(key, "\"=:"):
		return "`" + key + "`"
	case strings.Contains(key, "`"):
		return `"""` + key + `"""`
	}
	return key
}

func writeINIComment(out *limitedBuffer, text string, trim bool) {
	for line := range strings.SplitSeq(text, "\n") {
		prefix := ";"
		if line != "" && strings.ContainsRune("#;", rune(line[0])) {
			prefix, line = line[:1], strings.TrimSpace(line[1:])
		} else if trim {
			line = strings.TrimSpace(line)
		}
		out.add(prefix, " ", line, "\n")
	}
}
