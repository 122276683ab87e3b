package monitoring

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"testing"
)

// prometheus is a real one that scrapes each second, and evaluates the rules as often.
type prometheus struct {
	*process
	at string
}

func startPrometheus(t testing.TB, agent string, nodes *nodeExporter) *prometheus {
	t.Helper()
	dir := t.TempDir()
	rules, err := filepath.Abs(filepath.Join(examples, "perch-alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "prometheus.yaml")
	write(t, config, fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%s]
scrape_configs:
- {job_name: perch, static_configs: [{targets: [%q], labels: {instance: cp-1}}]}
- {job_name: node, static_configs: [{targets: [%q], labels: {instance: cp-1}}]}
`, rules, agent, nodes.at))
	p := &prometheus{at: freeAddress(t)}
	p.process = startProcess(t, dir, tool(t, "prometheus", "prometheus"), "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+p.at)
	p.process.Await("Prometheus", func() bool { return answers("http://" + p.at + "/-/ready") })
	return p
}

// nodeExporter is a real one that reads the files of a folder, and nothing else.
type nodeExporter struct {
	*process
	at string
}

func startNodeExporter(t testing.TB, textfiles string) *nodeExporter {
	t.Helper()
	at := freeAddress(t)
	p := startProcess(t, t.TempDir(), tool(t, "prometheus-node-exporter", "prometheus-node-exporter"),
		"--collector.disable-defaults", "--collector.textfile", "--collector.textfile.directory="+textfiles, "--web.listen-address="+at)
	p.Await("node_exporter", func() bool { return answers("http://" + at + "/metrics") })
	return &nodeExporter{p, at}
}

func answers(url string) bool {
	answer, err := http.Get(url)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// query returns how many series an expression finds now, and wants it to be one that can be evaluated.
func (p *prometheus) query(expr string) int {
	p.t.Helper()
	_, text := get(p.t, "http://"+p.at+"/api/v1/query?"+url.Values{"query": {expr}}.Encode())
	var answer struct {
		Status, Error string
		Data          struct{ Result []any }
	}
	decode(p.t, text, &answer)
	if answer.Status != "success" {
		p.t.Errorf("%s: %s", expr, answer.Error)
	}
	return len(answer.Data.Result)
}

// await waits until an expression finds something.
func (p *prometheus) await(expr string) {
	p.t.Helper()
	p.process.Await(expr, func() bool { return p.query(expr) > 0 })
}

// rule is one as Prometheus has evaluated it.
type rule struct{ Name, Health, LastError string }

func (p *prometheus) rules() (all []rule) {
	p.t.Helper()
	_, text := get(p.t, "http://"+p.at+"/api/v1/rules")
	var answer struct {
		Data struct{ Groups []struct{ Rules []rule } }
	}
	decode(p.t, text, &answer)
	for _, group := range answer.Data.Groups {
		all = append(all, group.Rules...)
	}
	return all
}

// alert is one as somebody would be told of it.
type alert struct{ Labels, Annotations map[string]string }

func (p *prometheus) alerts() []alert {
	p.t.Helper()
	_, text := get(p.t, "http://"+p.at+"/api/v1/alerts")
	var answer struct{ Data struct{ Alerts []alert } }
	decode(p.t, text, &answer)
	if len(answer.Data.Alerts) == 0 {
		p.t.Error("there is no alert")
	}
	return answer.Data.Alerts
}
