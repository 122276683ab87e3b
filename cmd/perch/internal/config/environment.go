package config

import "strings"

// envVar is an assignment in an environment file.
type envVar struct{ name, value string }

// parseEnvironmentFile parses text as systemd parses an EnvironmentFile= (src/basic/env-file.c, parse_env_file_internal).
func parseEnvironmentFile(text string) []envVar {
	var variables []envVar
	for {
		text = strings.TrimLeft(text, " \t\r\n")
		end := strings.IndexAny(text+"\n", "\r\n")
		name, _, isAssignment := strings.Cut(text[:end], "=")
		switch {
		case text == "":
			return variables
		case text[0] == '#' || text[0] == ';' || !isAssignment:
			text = text[end:]
		default:
			var value string
			value, text = parseEnvValue(text[len(name)+1:])
			variables = append(variables, envVar{strings.TrimSpace(name), value})
		}
	}
}

// parseEnvValue parses the value at the start of text and returns the remaining text. A value continues on the next line
// after a backslash or inside quotes. A quote is special only at the start of the value or after a quoted section.
func parseEnvValue(text string) (value, rest string) {
	// The state is one of these constants or, inside quotes, the opening quote character.
	const sectionStart, unquoted = 0, 1
	var parsed strings.Builder
	state := byte(sectionStart)
	for i := 0; i < len(text); i++ {
		c := text[i]
		quoted := state == '"' || state == '\''
		switch {
		case !quoted && (c == '\r' || c == '\n'):
			return parsed.String(), text[i:]
		case quoted && c == state:
			state = sectionStart
		case state == sectionStart && (c == '"' || c == '\''):
			state = c
		case state == sectionStart && (c == ' ' || c == '\t'):
		default:
			isEscape := c == '\\' && state != '\'' && i+1 < len(text)
			if isEscape {
				i++
				parsed.WriteString(unescapeChar(text[i:i+1], quoted))
			} else {
				parsed.WriteByte(c)
			}
			if !quoted {
				state = unquoted
			}
		}
	}
	return parsed.String(), ""
}

// unescapeChar returns the text that a backslash followed by c represents. Inside quotes, the backslash is preserved
// before most characters.
func unescapeChar(c string, quoted bool) string {
	switch {
	case c == "\n" || c == "\r" && !quoted:
		return ""
	case quoted && !strings.Contains("\"\\`$", c):
		return "\\" + c
	default:
		return c
	}
}

// SplitWords splits the value of a $VARIABLE in an ExecStart= line as systemd does: it splits at unquoted whitespace and
// removes the quotes (systemd.service(5), "Command lines").
func SplitWords(value string) []string {
	var words []string
	var word strings.Builder
	var inWord bool
	var quote byte
	for i := 0; i < len(value); i++ {
		c := value[i]
		switch {
		case quote == 0 && strings.IndexByte(" \t\r\n", c) >= 0:
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
			continue
		case c == '\\' && i+1 < len(value):
			i++
			word.WriteByte(value[i])
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote != 0 && c == quote:
			quote = 0
		default:
			word.WriteByte(c)
		}
		inWord = true
	}
	if inWord {
		words = append(words, word.String())
	}
	return words
}
