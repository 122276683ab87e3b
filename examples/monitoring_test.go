package examples

import (
	"flag"
	"os"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

var updateRule = flag.Bool("update-rule", false, "generate monitoring/perch-prometheusrule.yaml")

const prometheusRuleHeader = `# Generated from perch-alerts.yaml with: go test ./examples -run TestPrometheusRule -update-rule
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: perch
  labels:
    release: kube-prometheus-stack # By default, the chart's Prometheus loads only rules with the name of its Helm release.
spec:
`

func TestPrometheusRule_HasTheCurrentAlerts(t *testing.T) {
	const file = "monitoring/perch-prometheusrule.yaml"
	alerts, err := os.ReadFile("monitoring/perch-alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if *updateRule {
		text := prometheusRuleHeader
		for line := range strings.Lines(string(alerts)) {
			if !strings.HasPrefix(line, "#") && line != "\n" {
				text += "  " + line
			}
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	generated, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var rule struct{ Spec any }
	var want any
	if yaml.Unmarshal(generated, &rule) != nil || yaml.Unmarshal(alerts, &want) != nil || !reflect.DeepEqual(rule.Spec, want) {
		t.Errorf("%s differs from perch-alerts.yaml; run the command in its first line", file)
	}
}
