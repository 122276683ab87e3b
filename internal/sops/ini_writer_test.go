package sops

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func writeINISection(entries ...entry) (string, error) {
	var out limitedBuffer
	sections := []entry{{key: "DEFAULT", value: &node{}}, {key: "s", value: &node{entries: entries}}}
	err := writeINI(&out, []*node{{entries: sections}})
	return out.buf.String(), err
}

func TestWriteINI_HandlesUnusualSections(t *testing.T) {
	for sentence, test := range map[string]struct {
		entries []entry
		want    string
	}{
		"a comment may have an empty line": {
			[]entry{{value: comment{text: "a\n\nb"}}, {key: "k", value: "v"}}, "; a\n; \n; b\n[s]\nk = v\n",
		},
		"an empty duplicate does not replace a secret": {
			[]entry{{key: "k", value: "hunter2"}, {key: "k", value: ""}}, "[s]\nk = hunter2\n",
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			if got, err := writeINISection(test.entries...); err != nil || got != test.want {
				t.Errorf("got %q, %v; want %q", got, err, test.want)
			}
		})
	}
}

func TestWriteINI_LimitsSize(t *testing.T) {
	for sentence, test := range map[string]struct {
		keys, longestKeyBytes int
		want                  error
	}{
		"a large section is written":      {1000, 1000, nil},
		"padding counts toward the limit": {1000, 2000, errTooLarge},
		"too many keys are refused":       {maxINIEntries, 10, errTooLarge},
	} {
		t.Run(sentence, func(t *testing.T) {
			entries := []entry{{key: strings.Repeat("k", test.longestKeyBytes), value: ""}}
			for i := range test.keys {
				entries = append(entries, entry{key: fmt.Sprint(i), value: ""})
			}
			if _, err := writeINISection(entries...); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
		})
	}
}
