package nodeselect

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const windowsFile = fleetFile + `windows:
- nodeSelector: {}
  schedule: "@monthly"
  duration: 2h
- nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
  schedule: "0 2 * * 6"
  duration: 4h
  timeZone: Europe/Berlin
- nodeNames: ["edge-*"]
  nodeSelector: {matchExpressions: [{key: zone, operator: In, values: [a, b]}]}
  schedule: 30 1 * * *
  duration: 90m
  timeZone: America/New_York
allowUrgent: true
`

func TestANodeHasTheWindowsThatAreForIt(t *testing.T) {
	f, err := Parse([]byte(windowsFile))
	if err != nil || !f.AllowUrgent {
		t.Fatalf("%+v, %v", f, err)
	}
	now := time.Date(2026, time.November, 24, 12, 0, 0, 0, time.UTC) // a Tuesday
	for name, tt := range map[string]struct {
		node Node
		want string
	}{
		"one that all have":               {Node{Name: "n"}, "opens at 2026-12-01 00:00 UTC"},
		"by a label":                      {Node{Name: "cp-1", Labels: map[string]string{"node-role.kubernetes.io/control-plane": ""}}, "opens at 2026-11-28 02:00 CET"},
		"by a label and the name":         {Node{Name: "edge-1", Labels: map[string]string{"zone": "b"}}, "opens at 2026-11-25 01:30 EST"},
		"the name alone is not enough":    {Node{Name: "edge-1"}, "opens at 2026-12-01 00:00 UTC"},
		"the labels alone are not":        {Node{Name: "core-1", Labels: map[string]string{"zone": "b"}}, "opens at 2026-12-01 00:00 UTC"},
		"of several the one that is next": {Node{Name: "edge-1", Labels: map[string]string{"zone": "b", "node-role.kubernetes.io/control-plane": ""}}, "opens at 2026-11-25 01:30 EST"},
	} {
		t.Run(name, func(t *testing.T) {
			ws, err := f.Windows(tt.node)
			if err != nil {
				t.Fatal(err)
			}
			if got := ws.Describe(now); !strings.HasPrefix(got, "the maintenance window "+tt.want+",") {
				t.Errorf("%s; want %s", got, tt.want)
			}
		})
	}
}

func TestANodeThatNoWindowIsForMayAlwaysChange(t *testing.T) {
	for _, file := range []string{fleetFile, header + "overlays: []\nwindows: []\n", header + "overlays: []\nwindows:\n- {nodeNames: [other], schedule: '@daily', duration: 1h}\n"} {
		f, err := Parse([]byte(file))
		if err != nil || f.AllowUrgent {
			t.Fatalf("%+v, %v", f, err)
		}
		if ws, err := f.Windows(Node{Name: "n"}); err != nil || ws.HasWindows() {
			t.Errorf("%s: %+v, %v", file, ws, err)
		}
	}
}

// An empty list would be: at any time.
func TestAWindowThatCannotBeReadIsNotLeftOut(t *testing.T) {
	good := Maintenance{}
	good.NodeNames, good.Schedule, good.Duration = []string{"*"}, "@daily", "1h"
	badWindow, badName := good, good
	badWindow.Schedule = "TZ=0"
	badName.NodeNames = []string{"["}
	for _, bad := range []Maintenance{badWindow, badName} {
		if ws, err := (Fleet{Maintenance: []Maintenance{good, bad}}).Windows(Node{Name: "n"}); err == nil {
			t.Errorf("%+v", ws)
		}
	}
}

func TestWhatIsWrongWithWindowsIsSaidAllAtOnce(t *testing.T) {
	const daily = ", schedule: '@daily', duration: 1h}\n"
	for name, tt := range map[string]struct{ in, want string }{
		"no node":               {"- schedule: '@daily'\n  duration: 1h\n", "perch.yaml line 5: windows[0]: must set nodeSelector or nodeNames; use nodeSelector: {} to match every node"},
		"a pattern":             {"- {nodeNames: [a, '[']" + daily, `perch.yaml line 5: windows[0].nodeNames[1]: invalid pattern "[": syntax error in pattern`},
		"a selector":            {"- {nodeSelector: {matchExpressions: [{key: a, operator: Is}]}" + daily, `perch.yaml line 5: windows[0].nodeSelector: "Is" is not a valid label selector operator`},
		"30 February":           {"- nodeSelector: {}\n  duration: 1h\n  schedule: 0 0 30 2 *\n", `perch.yaml line 7: windows[0].schedule: "0 0 30 2 *" never matches any date`},
		"a path":                {"- {nodeSelector: {}, path: overlays/a" + daily, "perch.yaml line 5: windows[0].path: unknown field"},
		"a number of hours":     {"- nodeSelector: {}\n  schedule: '@daily'\n  duration: 4\n", "perch.yaml line 7: windows[0].duration: must be a string, got a number; a duration requires a unit, such as 30s or 4h"},
		"a field in lower case": {"- {nodeSelector: {}, timezone: UTC" + daily, "perch.yaml line 5: windows[0].timezone: unknown field; did you mean timeZone?"},
		"too many":              {strings.Repeat("- {nodeSelector: {}"+daily, maxWindows+1), fmt.Sprintf("perch.yaml line 4: windows: must have at most %d items, got %d", maxWindows, maxWindows+1)},
		"everything": {"- nodeNames: [\"\"]\n  schedule: '@every 1h'\n  duration: 0s\n  timeZone: Local\n- duration: 1h\n",
			"perch.yaml line 5: windows[0].nodeNames[0]: must not be empty; use \"*\" to match every node\n" +
				"perch.yaml line 6: windows[0].schedule: \"@every 1h\" is not supported because the interval would depend on when the agent starts; use five cron fields, such as \"0 2 * * 6\" for Saturdays at 02:00, or @daily\n" +
				"perch.yaml line 7: windows[0].duration: \"0s\" is too short: must be at least 1m\n" +
				"perch.yaml line 8: windows[0].timeZone: time zone \"Local\" is machine-specific; use an IANA time zone name, such as Europe/Berlin\n" +
				"perch.yaml line 9: windows[1]: must set nodeSelector or nodeNames; use nodeSelector: {} to match every node\n" +
				"perch.yaml line 9: windows[1].schedule: is required; use five cron fields, such as \"0 2 * * 6\" for Saturdays at 02:00, or @daily"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse([]byte(header + "overlays: []\nwindows:\n" + tt.in))
			if err == nil || err.Error() != tt.want {
				t.Errorf("got:\n%v\nwant:\n%s", err, tt.want)
			}
		})
	}
}
