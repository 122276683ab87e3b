package monitoring

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	typeLine   = regexp.MustCompile(`(?m)^# TYPE (perch_\w+) (\w+)$`)
	sampleLine = regexp.MustCompile(`(?m)^(perch_\w+?)(?:_bucket|_sum|_count)?(?:\{(.*)\})? \S+$`)
	labelPair  = regexp.MustCompile(`(\w+)="([^"]*)"`)
	tableRow   = regexp.MustCompile("(?m)^\\| `(perch_\\w+)` \\| (\\w+) \\|(.*?)\\| .+ \\|$")
	labelName  = regexp.MustCompile("`(\\w+)`")
	metricName = regexp.MustCompile(`perch_\w+`)
)

// metric is what there is to know of one.
type metric struct {
	kind   string
	labels map[string]map[string]bool // values by label
}

// live reads what the agent shows.
func live(text string) map[string]metric {
	all := map[string]metric{}
	for _, m := range typeLine.FindAllStringSubmatch(text, -1) {
		all[m[1]] = metric{m[2], map[string]map[string]bool{}}
	}
	for _, m := range sampleLine.FindAllStringSubmatch(text, -1) {
		for _, pair := range labelPair.FindAllStringSubmatch(m[2], -1) {
			if name := m[1]; pair[1] != "le" {
				if all[name].labels[pair[1]] == nil {
					all[name].labels[pair[1]] = map[string]bool{}
				}
				all[name].labels[pair[1]][pair[2]] = true
			}
		}
	}
	return all
}

// everyName compares what the agent shows with the table in examples/monitoring/README.md, and with what the rules and the dashboard ask for.
func everyName(t *testing.T, text string) {
	shown, written := live(text), map[string]bool{}
	for _, row := range tableRow.FindAllStringSubmatch(string(read(t, "README.md")), -1) {
		name, kind, labels := row[1], row[2], strings.TrimSpace(row[3])
		written[name] = true
		if shown[name].kind != kind {
			t.Errorf("%s is written down as a %s, and shown as a %q", name, kind, shown[name].kind)
		}
		var names []string
		for _, label := range labelName.FindAllStringSubmatch(labels, -1) {
			names = append(names, label[1])
		}
		if is := slices.Sorted(maps.Keys(shown[name].labels)); !slices.Equal(is, names) {
			t.Errorf("%s has the labels %v, written down are %v", name, is, names)
		}
		if label, list, found := strings.Cut(labels, ": "); found && !strings.HasPrefix(list, "as of") {
			values := slices.Sorted(slices.Values(append(strings.Split(list, ", "), "other")))
			is := slices.DeleteFunc(slices.Sorted(maps.Keys(shown[name].labels[strings.Trim(label, "`")])), func(v string) bool { return v == "other" })
			is = slices.Sorted(slices.Values(append(is, "other"))) // bytes have no others
			if !slices.Equal(is, values) {
				t.Errorf("%s has the values %v, written down are %v", name, is, values)
			}
		}
	}
	for name := range shown {
		if !written[name] {
			t.Errorf("%s is not written down in examples/monitoring/README.md", name)
		}
	}
	for from, expr := range asked(t) {
		for _, name := range metricName.FindAllString(expr, -1) {
			base := strings.NewReplacer("_bucket", "", "_sum", "", "_count", "").Replace(name)
			if shown[name].kind == "" && shown[base].kind != "histogram" {
				t.Errorf("%s asks for %s, which there is not", from, name)
			}
		}
	}
}

// asked are all expressions, by who asks.
func asked(t *testing.T) map[string]string {
	all := map[string]string{}
	for _, rule := range alertRules(t) {
		all[rule.Alert] = rule.Expr
	}
	for _, e := range dashboardExpressions(t) {
		all[e.panel+", "+e.ref] = e.expr
	}
	return all
}
