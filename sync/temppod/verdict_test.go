package temppod

import "testing"

func TestExtractError_SelectsTheCause(t *testing.T) {
	for log, want := range map[string]string{
		"flag provided but not defined: -x\nUsage:\n\n  etcd [flags]\n":               "flag provided but not defined: -x",
		"I starting\nE run.go:72] \"command failed\" err=<\n\tline 1\n\tline 2\n >\n": "<\nline 1\nline 2\n>",
		`{"ts":1,"msg":"command failed","err":"bad"}` + "\n":                          `"err":"bad"}`,
		"Error: \x1b[2Jbad\n": "[2Jbad",
	} {
		if got := extractError(StepArguments, log); got != want {
			t.Errorf("extractError(%q) = %q, want %q", log, got, want)
		}
	}
}
