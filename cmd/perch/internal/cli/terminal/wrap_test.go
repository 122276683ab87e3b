package terminal

import (
	"fmt"
	"strings"
	"testing"
)

func TestTextIsCutToTheTerminal(t *testing.T) {
	text := "summary\n" + Colorizer(true).Red(strings.Repeat("x", 40)) + "\n" + strings.Repeat("y", 81) + "\nlast\n"
	for name, c := range map[string]struct {
		width, height int
		lines         int // of the text
	}{
		"no terminal":                            {0, 0, 4},
		"all fits":                               {40, 7, 4},
		"the cursor needs a row":                 {40, 6, 2},
		"a line is longer than it is wide":       {40, 5, 2},
		"a wider one shows more":                 {100, 4, 2},
		"and all, if it is high enough":          {100, 5, 4},
		"the summary is there however low it is": {40, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			want := text
			if c.lines < 4 {
				want = strings.Join(strings.SplitAfter(text, "\n")[:c.lines], "") + fmt.Sprintf("… %d more lines: perch fleet status\n", 4-c.lines)
			}
			if got := TruncateToScreen(text, c.width, c.height, "perch fleet status"); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		})
	}
}

// The name of a file need not be valid text.
func TestLinesAreBrokenAtBlanks(t *testing.T) {
	for line, want := range map[string]string{
		"  one two":                         "  one|two",
		"onetwothree four":                  "onetwothree|four",
		"  onetwothree":                     "  onetwothree",
		"é é é é é é":                       "é é é é|é é",
		"run `a b c d e` now":               "run|`a b c d e`|now",
		"run `a b` now":                     "run|`a b`|now",
		"\xfc\xfc\xfc.yaml is a file":       "\xfc\xfc\xfc.yaml|is a|file",
		strings.Repeat("\xfc", 6) + " a bc": strings.Repeat("\xfc", 6) + " a|bc",
	} {
		if got := strings.Join(Wrap(line, 8), "|"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
