package monitoring

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// alertRule is one of perch-alerts.yaml.
type alertRule struct {
	Alert, Expr, For    string
	Labels, Annotations map[string]string
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(examples, file))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func alertRules(t *testing.T) (all []alertRule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.UnmarshalStrict(read(t, "perch-alerts.yaml"), &file); err != nil && len(file.Groups) == 0 {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	if len(all) < 10 {
		t.Fatalf("only %d rules were found", len(all))
	}
	return all
}

var alertName = regexp.MustCompile(`alertname="(\w+)"`)

// ruleTests says which rules are tested to fire, and which not to.
func ruleTests(t *testing.T) (fires, quiet map[string]bool) {
	t.Helper()
	fires, quiet = map[string]bool{}, map[string]bool{}
	for _, name := range []string{"perch-alerts_test.yaml", "perch-alerts-slow_test.yaml"} {
		var file struct {
			Tests []struct {
				Tests []struct {
					Expr    string
					Samples []any `json:"exp_samples"`
				} `json:"promql_expr_test"`
			}
		}
		if err := yaml.Unmarshal(read(t, name), &file); err != nil {
			t.Fatal(err)
		}
		for _, group := range file.Tests {
			last := group.Tests[len(group.Tests)-1] // what comes before it is that it does not fire yet
			alert := alertName.FindStringSubmatch(last.Expr)[1]
			fires[alert] = fires[alert] || len(last.Samples) > 0
			quiet[alert] = quiet[alert] || len(last.Samples) == 0
		}
	}
	return fires, quiet
}

// expression is one of the dashboard's.
type expression struct{ panel, ref, expr string }

// grafana puts in what it would put in.
var grafana = strings.NewReplacer("$cluster", ".*", "$job", "perch", "$instance", ".+", "$__rate_interval", "20s", "$__range", "5m")

func dashboardExpressions(t *testing.T) (all []expression) {
	t.Helper()
	var dashboard struct {
		SchemaVersion int
		Templating    struct{ List []struct{ Name string } }
		Panels        []struct {
			Title, Description, Type string
			Datasource               struct{ UID string }
			GridPos                  struct{ H, W, X, Y int }
			Targets                  []struct{ Expr, RefID string }
		}
	}
	if err := json.Unmarshal(read(t, "perch-dashboard.json"), &dashboard); err != nil {
		t.Fatal(err)
	}
	if dashboard.SchemaVersion < 36 || dashboard.Templating.List[0].Name != "datasource" {
		t.Errorf("schema %d, variables %v", dashboard.SchemaVersion, dashboard.Templating.List)
	}
	taken := map[[2]int]string{}
	for _, panel := range dashboard.Panels {
		for x := panel.GridPos.X; x < panel.GridPos.X+panel.GridPos.W; x++ {
			for y := panel.GridPos.Y; y < panel.GridPos.Y+panel.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x > 23 {
					t.Fatalf("%s lies on %q or outside, at %d, %d", panel.Title, other, x, y)
				}
				taken[[2]int{x, y}] = panel.Title
			}
		}
		if panel.Type == "row" {
			continue
		}
		if panel.Datasource.UID != "${datasource}" || panel.Description == "" || len(panel.Targets) == 0 {
			t.Errorf("%s asks %q, and says %q", panel.Title, panel.Datasource.UID, panel.Description)
		}
		for _, target := range panel.Targets {
			all = append(all, expression{panel.Title, target.RefID, target.Expr})
		}
	}
	if len(all) < 30 {
		t.Fatalf("only %d expressions were found", len(all))
	}
	return all
}

func mentionsOneOf(expr string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(expr, name) })
}
