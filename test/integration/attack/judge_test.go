package attack

import (
	"slices"
	"strings"
	"unicode"
)

func (a *arena) judge(row attack, s synced, result line) {
	a.t.Helper()
	if s.Outcome != row.want || s.code != exitCodes[row.want] {
		a.t.Errorf("the outcome is %s and the exit code %d, want %s and %d: %s", s.Outcome, s.code, row.want, exitCodes[row.want], s.Error)
	}
	if !slices.Contains(strings.Split(row.reason, "|"), strings.Join(result.reasons, ",")) {
		a.t.Errorf("counted under the reasons %q, want %q", result.reasons, row.reason)
	}
	if unprintable := strings.Map(hidden, s.Error); unprintable != "" {
		a.t.Errorf("the text has characters that a terminal obeys: %q", s.Error)
	}
	for _, word := range row.says {
		if !slices.ContainsFunc(strings.Split(word, "|"), func(w string) bool { return strings.Contains(s.Error, w) }) {
			a.t.Errorf("the text does not say %q: %s", word, s.Error)
		}
	}
	if i := slices.IndexFunc(a.secrets, func(secret string) bool { return strings.Contains(s.Error, secret) }); i >= 0 {
		a.t.Errorf("the text gives a secret away: %s", s.Error)
	}
	if result.peak > maxPeak {
		a.t.Errorf("the agent's memory was up to %d MiB", result.peak)
	}
	if result.worked > maxWork && !row.isEndless() {
		a.t.Errorf("the sync took %s of a processor", result.worked)
	}
	if result.took > a.maxTook {
		a.t.Errorf("the sync took %s", result.took)
	}
}

// hidden keeps what is no part of a text that a person reads.
func hidden(r rune) rune {
	if r == '\n' || unicode.IsPrint(r) {
		return -1
	}
	return r
}
