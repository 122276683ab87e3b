// Package monitoring proves what examples/monitoring gives to who watches a fleet: a real Prometheus scrapes a real agent, at its port and
// through node_exporter, and evaluates every expression of the dashboard and of the alert rules.
package monitoring

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

const examples = "../../../examples/monitoring"

// promtool runs it and wants it to be content.
func promtool(t *testing.T, stdin string, args ...string) {
	t.Helper()
	c := exec.Command(tool(t, "promtool", "prometheus"), args...)
	c.Dir, c.Stdin = examples, strings.NewReader(stdin)
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestTheRulesAreRight(t *testing.T) { promtool(t, "", "check", "rules", "perch-alerts.yaml") }

func TestTheRulesFireWhenTheyHaveTo(t *testing.T) {
	promtool(t, "", "test", "rules", "perch-alerts_test.yaml", "perch-alerts-slow_test.yaml")
}

// Somebody who is woken at night wants to know which node, how bad, and what to do.
func TestEveryRuleSaysWhatToDoAndIsTestedBothWays(t *testing.T) {
	fires, quiet := ruleTests(t)
	for _, rule := range alertRules(t) {
		if severity := rule.Labels["severity"]; severity != "critical" && severity != "warning" {
			t.Errorf("%s has the severity %q", rule.Alert, severity)
		}
		if rule.Alert != "PerchAgentAbsent" && !strings.Contains(rule.Annotations["summary"], "{{ $labels.instance }}") {
			t.Errorf("%s does not say which node: %q", rule.Alert, rule.Annotations["summary"])
		}
		if description := rule.Annotations["description"]; !strings.Contains(description, "perch`") && !strings.Contains(description, "`perch ") && !strings.Contains(description, "metrics.listen") {
			t.Errorf("%s does not say what to do: %q", rule.Alert, description)
		}
		if rule.For == "" {
			t.Errorf("%s does not say for how long", rule.Alert)
		}
		if !fires[rule.Alert] || !quiet[rule.Alert] {
			t.Errorf("%s is tested to fire: %t, and not to: %t", rule.Alert, fires[rule.Alert], quiet[rule.Alert])
		}
		delete(fires, rule.Alert)
	}
	if len(fires) > 0 {
		t.Errorf("there are tests of rules that there are not: %v", fires)
	}
}

func TestARealPrometheusReadsARealAgent(t *testing.T) {
	fleet := newFleet(t)
	a := startAgent(t, fleet.Dir)
	nodes := startNodeExporter(t, a.textfiles())
	p := startPrometheus(t, a.address(), nodes)

	p.await(`perch_node_state{job="perch", state="Confirmed"} == 1`)
	if status, answer := get(t, "http://"+a.address()+"/readyz"); status != http.StatusOK {
		t.Errorf("a node at its revision is not ready: %d %s", status, answer)
	}
	first := fleet.Head()
	fleet.push("two")
	p.await(`perch_change_duration_seconds_count{job="perch", outcome="Confirmed"} == 2`)
	p.await(fmt.Sprintf(`perch_revision_info{job="perch", commit=%q}`, fleet.Head()))

	t.Run("a branch that is moved back wakes somebody", func(t *testing.T) {
		fleet.Git("reset", "-q", "--hard", first)
		p.await(`ALERTS{alertname="PerchRefusedByHistory", alertstate="firing", instance="cp-1", job="perch"}`) // node_exporter may be read before the agent
		for _, alert := range p.alerts() {
			if text := alert.Annotations["summary"]; !strings.Contains(text, "cp-1") || strings.Contains(text, "error") {
				t.Errorf("%s says %q", alert.Labels["alertname"], text)
			}
		}
		status, answer := get(t, "http://"+a.address()+"/readyz")
		if status != http.StatusServiceUnavailable || !strings.Contains(answer, `"reason":"Refused"`) {
			t.Errorf("and the agent is ready: %d %s", status, answer)
		}
		if status, answer := get(t, "http://"+a.address()+"/healthz"); status != http.StatusOK || answer != "ok\n" {
			t.Errorf("its process does not answer: %d %q", status, answer)
		}
	})
	t.Run("every rule can be evaluated", func(t *testing.T) { everyRule(t, p) })
	t.Run("every panel has data", func(t *testing.T) { everyPanel(t, p) })
	t.Run("node_exporter passes the file on", func(t *testing.T) { throughNodeExporter(t, p, nodes) })
	_, text := get(t, "http://"+a.address()+"/metrics")
	t.Run("promtool has nothing to say", func(t *testing.T) { promtool(t, text, "check", "metrics") })
	t.Run("names are those that are written down", func(t *testing.T) { everyName(t, text) })
}

func everyRule(t *testing.T, p *prometheus) {
	known := map[string]bool{}
	for _, rule := range p.rules() {
		known[rule.Name] = true
		if rule.Health != "ok" || rule.LastError != "" {
			t.Errorf("%s is %s: %s", rule.Name, rule.Health, rule.LastError)
		}
	}
	for _, rule := range alertRules(t) {
		if !known[rule.Alert] {
			t.Errorf("Prometheus has not loaded %s", rule.Alert)
		}
		fires, due := p.query(rule.Expr), rule.Alert == "PerchRefusedByHistory" || rule.Alert == "PerchRefused"
		if (fires > 0) != due {
			t.Errorf("%s finds %d on this node: %s", rule.Alert, fires, rule.Expr)
		}
	}
}

// silent are what says nothing about a node without a change under way and without a webhook, or whose loop nobody watches.
var silent = []string{"perch_flight_started_timestamp_seconds", "perch_webhook_requests_total", "perch_loop_seen_timestamp_seconds",
	// The node of this test has neither etcd nor a certificate.
	"perch_backup_timestamp_seconds", "perch_backup_copy_timestamp_seconds", "perch_backup_drill_timestamp_seconds", "perch_certificate_expiry_timestamp_seconds"}

func everyPanel(t *testing.T, p *prometheus) {
	for _, e := range dashboardExpressions(t) {
		found := p.query(grafana.Replace(e.expr))
		if found == 0 && !mentionsOneOf(e.expr, silent) {
			t.Errorf("%s, %s has no data: %s", e.panel, e.ref, e.expr)
		}
	}
}

func throughNodeExporter(t *testing.T, p *prometheus, nodes *nodeExporter) {
	p.await(`perch_node_state{job="node", state="Confirmed"} == 1`)
	p.await(`node_textfile_scrape_error{job="node"} == 0`)
	p.await(`time() - node_textfile_mtime_seconds{file=~"(.*/)?perch[.]prom"} < 60`) // as PerchTextfileOld names it
	if up := p.query(`up{job="node"} == 1`); up != 1 {
		t.Error("node_exporter does not answer any more")
	}
	if said := nodes.Output(); strings.Contains(said, "level=error") {
		t.Errorf("node_exporter is not content:\n%.2000s", said)
	}
}
