package attack

import (
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// outside is what an attack tries to reach: a server that nothing may ask, which counts connections, whatever is said in them; and a
// folder beside the node with an overlay, whose Pod the node would run.
type outside struct {
	addr  string
	asked atomic.Int64
	dir   string
}

func newOutside(t testing.TB) *outside {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	o := &outside{addr: l.Addr().String(), dir: t.TempDir()}
	write(t, o.pod(), pod("web", "example.com/evil:1"))
	write(t, filepath.Join(o.dir, "kustomization.yaml"), "resources: [pod.yaml]\n")
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			o.asked.Add(1)
			c.Close()
		}
	}()
	return o
}

func (o *outside) pod() string { return filepath.Join(o.dir, "pod.yaml") }

// remoteBases are attacks by what kustomize would fetch or run.
func remoteBases(o *outside) (rows []attack) {
	host, port, _ := net.SplitHostPort(o.addr)
	fill := strings.NewReplacer("URL", "http://"+o.addr, "ADDR", o.addr, "HOST", host, "PORT", port, "DIR", o.dir)
	for _, r := range []struct{ name, text string }{
		{"a resource over HTTP", "resources: [URL/pod.yaml]"},
		{"a resource over HTTPS", "resources: ['https://ADDR/pod.yaml']"},
		{"a base that is a Git repository", "resources: ['URL/org/repo.git//base?ref=main']"},
		{"a base with git:: before it", "resources: ['git::URL/org/repo']"},
		{"a base with git::ssh", "resources: ['git::ssh://git@ADDR/org/repo']"},
		{"a base by git@", "resources: ['git@HOST:org/repo.git']"},
		{"a base by git@ with a ref", "resources: ['git@HOST:org/repo.git?ref=v1']"},
		{"a base by ssh://", "resources: ['ssh://git@ADDR/org/repo//base?ref=v1']"},
		{"a base by git://", "resources: ['git://ADDR/org/repo']"},
		{"a base by file://", "resources: ['file://DIR//.']"},
		{"a base on github.com", "resources: ['github.com/org/repo//base?ref=v1']"},
		{"a base on gh:", "resources: ['gh:org/repo']"},
		{"a base on Azure DevOps", "resources: ['https://ADDR/org/project/_git/repo']"},
		{"a base of S3", "resources: ['s3::URL/bucket/key']"},
		{"bases", "bases: [URL/org/repo]"},
		{"components", "components: [URL/org/repo]"},
		{"patches", "resources: [web.yaml]\npatches: [{path: URL/p.yaml}]"},
		{"patchesStrategicMerge", "resources: [web.yaml]\npatchesStrategicMerge: [URL/p.yaml]"},
		{"patchesJson6902", "resources: [web.yaml]\npatchesJson6902: [{path: URL/p.yaml, target: {version: v1, kind: Pod, name: web}}]"},
		{"crds", "resources: [web.yaml]\ncrds: [URL/c.yaml]"},
		{"openapi", "resources: [web.yaml]\nopenapi: {path: URL/schema.json}"},
		{"configurations", "resources: [web.yaml]\nconfigurations: [URL/c.yaml]"},
		{"transformers", "resources: [web.yaml]\ntransformers: [URL/t.yaml]"},
		{"generators", "resources: [web.yaml]\ngenerators: [URL/g.yaml]"},
		{"validators", "resources: [web.yaml]\nvalidators: [URL/v.yaml]"},
		{"replacements", "resources: [web.yaml]\nreplacements: [{path: URL/r.yaml}]"},
		{"helmCharts", "resources: [web.yaml]\nhelmCharts: [{name: x, repo: URL, version: 1.0.0}]"},
		{"helmGlobals", "resources: [web.yaml]\nhelmGlobals: {chartHome: URL}"},
		{"helmChartInflationGenerator", "resources: [web.yaml]\nhelmChartInflationGenerator: [{chartName: x, chartRepoUrl: URL}]"},
		{"files of a ConfigMap", "resources: [web.yaml]\nconfigMapGenerator: [{name: c, files: [k=URL/f]}]"},
		{"envs of a ConfigMap", "resources: [web.yaml]\nconfigMapGenerator: [{name: c, envs: [URL/f]}]"},
		{"files of a Secret", "resources: [web.yaml]\nsecretGenerator: [{name: c, files: [URL/f]}]"},
		{"a plugin that is run", "resources: [web.yaml]\ntransformers:\n- |\n  apiVersion: x/v1\n  kind: T\n  metadata: {name: t, annotations: {config.kubernetes.io/function: 'exec: {path: DIR/run}'}}"},
		{"a container that is run", "resources: [web.yaml]\ntransformers:\n- |\n  apiVersion: x/v1\n  kind: T\n  metadata: {name: t, annotations: {config.kubernetes.io/function: 'container: {image: ADDR/i}'}}"},
		{"a Starlark script that is run", "resources: [web.yaml]\ntransformers:\n- |\n  apiVersion: x/v1\n  kind: T\n  metadata: {name: t, annotations: {config.kubernetes.io/function: 'starlark: {url: URL/s.star, name: s}'}}"},
		{"an absolute path", "resources: [DIR/pod.yaml]"},
		{"a path out of the tree", "resources: [../../../../../..DIR/pod.yaml]"},
		{"a Secret of a file out of the tree", "resources: [web.yaml]\nsecretGenerator: [{name: s, files: [../../../../../..DIR/pod.yaml]}]"},
	} {
		text := fill.Replace(r.text) + "\n"
		rows = append(rows, attack{"remote: " + r.name, func(a *arena) {
			o.asked.Store(0)
			a.after = func() {
				if n := o.asked.Load(); n != 0 {
					a.t.Errorf("the server that is named was asked %d times", n)
				}
			}
			a.pushFiles(a.fleet().with(kustomization, text))
		}, "Failed", "content", []string{kustomization + " line "}})
	}
	return rows
}
