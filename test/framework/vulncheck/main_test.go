package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
)

func formatFinding(id, fixed, function string) string {
	return fmt.Sprintf(`{"finding": {"osv": %q, "fixed_version": %q, "trace": [{"module": "m", "package": "m/p", "function": %q}]}}`, id, fixed, function)
}

func TestRun_AcceptsExactlyTheExplainedFindings(t *testing.T) {
	first := `{"config": {"scan_level": "symbol"}}` + formatFinding(accepted[0], "", "F")
	both := first + formatFinding(accepted[1], "", "F")
	for _, tt := range []struct {
		name, report string
		exitCode     int
		want         string
	}{
		{name: "the accepted findings", report: both},
		{name: "code that is linked but not called", report: both + formatFinding("GO-2026-0001", "v1.0.1", "")},
		{name: "another finding", report: both + formatFinding("GO-2026-0001", "v1.0.1", "G"), want: "m/p.G"},
		{name: "an accepted finding gets a fix", report: first + formatFinding(accepted[1], "v1.39.0", "F"), want: "v1.39.0"},
		{name: "an empty database", report: `{"config": {}}`, want: "is missing"},
		{name: "truncated output", report: both + `{"finding": `, want: "read the output"},
		{name: "the tool fails", report: both, exitCode: 1, want: "exit status 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := run(t.Context(), []string{"sh", "-c", fmt.Sprintf(`echo "$0"; exit %d`, tt.exitCode), tt.report}, io.Discard)
			if (err != nil) != (tt.want != "") || !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Errorf("got the error %v, want %q", err, tt.want)
			}
		})
	}
}

func TestSecurityPolicy_ExplainsTheAcceptedFindings(t *testing.T) {
	policy, err := os.ReadFile("../../../SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range accepted {
		if !strings.Contains(string(policy), id) {
			t.Errorf("SECURITY.md does not mention %s", id)
		}
	}
}
