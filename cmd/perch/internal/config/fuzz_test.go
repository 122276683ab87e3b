package config

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/packaging"
)

// A configuration is refused with the file's problems, or the agent can work by it; and it is the same when it is written
// anew. FILES in it is the folder of the kubelet's two files.
func FuzzLoad(f *testing.F) {
	const header = "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\n"
	const files = "kubelet: {config: FILES/config.yaml, flags: [FILES/flags]}\n"
	const flags = "# comment\nKUBELET_KUBEADM_ARGS=\"--hostname-override=CP-1 --root-dir=/data/kubelet --pod-manifest-path /from/flags --healthz-port=1\"\n"
	for _, text := range []string{packaging.Configuration, header + "source: {url: /x}\n" + files, header + "source: {url: /x}\nnode: {name: mine, labels: {a: b}}\nruntime: {endpoint: \"unix:///r\"}\n" + files,
		header + "source: {url: /x}\nhealth: {mode: none, deadline: 1m, soak: 0s, apiServer: \"https://h:1\"}\nkubelet: {config: FILES/none, staticPodPath: /s, healthz: \"http://127.0.0.1:9/h\", rootDir: /r}\n",
		"node: {name: a}\n", header + "source: {url: /x, urll: /y}\nHealth: {}\n", header + "source: {url: /x}\nsource: {url: /y}\n", header + "source: {url: [1]}\nhealth: {soak: soon}\n",
		header + "source:\n  url: /x\n  schedule: nonsense\n  timeout: -1s\nhealth: {mode: some, deadline: -1s, apiServer: here}\nruntime: {endpoint: /r}\nstate: {dir: relative}\nnode: {labels: {\"bad key!\": x}}\n",
		header + "source: {url: /x, schedule: 'TZ=0'}\n", header + "source: {url: /x, schedule: '0 0 30 2 *', timeout: 9999999h}\n", header + "source: {url: /x, schedule: '@every -1s'}\n", header + "source: {url: /x, schedule: 'CRON_TZ=UTC 0 3 * * *'}\n" + files} {
		f.Add([]byte(text), []byte(kubeadmKubelet), []byte(flags))
		f.Add([]byte(text), []byte("staticPodPath: manifests\nhealthzBindAddress: '::'\nhealthzPort: -1\n"), []byte("A='--node-ip=::1 --pod-manifest-path'\n;x\nB=--x\n=\n"))
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, data, kubelet, flags []byte) {
		data = []byte(strings.ReplaceAll(string(data), "FILES", dir))
		if readsOther(data, dir) {
			return
		}
		path := filepath.Join(dir, "perch.yaml")
		for name, content := range map[string][]byte{path: data, filepath.Join(dir, "config.yaml"): kubelet, filepath.Join(dir, "flags"): flags} {
			if err := os.WriteFile(name, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c, err := Load(path)
		again, errAgain := Load(path)
		if !reflect.DeepEqual(c, again) || !slices.Equal(lines(err), lines(errAgain)) {
			t.Errorf("loaded as %+v, %v, and then as %+v, %v", c, err, again, errAgain)
		}
		if err != nil {
			var fp strictyaml.FileError
			if !errors.As(err, &fp) || fp.File != path || len(fp.Problems) == 0 {
				t.Errorf("refused without problems of the file: %v", err)
			}
			return
		}
		usable(t, c)
		survives(t, path, c)
	})
}

// readsOther reports whether a configuration names files of this machine for the kubelet's: it may be anything.
func readsOther(data []byte, dir string) bool {
	var c AgentConfiguration
	if strictyaml.Decode(data, &c) != nil {
		return false // refused before any other file is read
	}
	other := func(path string) bool { return filepath.Dir(path) != dir }
	return c.Kubelet.Config != "" && other(c.Kubelet.Config) || slices.ContainsFunc(c.Kubelet.Flags, other)
}

// lines gives an error's lines in no order.
func lines(err error) []string {
	if err == nil {
		return nil
	}
	return slices.Sorted(strings.SplitSeq(err.Error(), "\n"))
}

func usable(t *testing.T, c AgentConfiguration) {
	t.Helper()
	schedule, err := c.Schedule()
	if err != nil || !schedule.Next(time.Now()).After(time.Now().Add(-time.Second)) {
		t.Errorf("the schedule %q: %v", c.Source.Schedule, err)
	}
	if c.Source.URL == "" || c.Source.Ref == "" || c.Source.Timeout.Duration <= 0 || c.Health.Deadline.Duration <= 0 || c.Health.Soak.Duration < 0 || c.State.Dir == "" {
		t.Errorf("something is missing or negative: %+v", c)
	}
	if c.Health.Mode != HealthFull && c.Health.Mode != HealthNone || c.Kubelet.StaticPodPath == "" || c.Kubelet.Healthz == "" || c.Runtime.Endpoint == "" || c.Kubelet.RootDir == "" {
		t.Errorf("something is missing or unknown: %+v", c)
	}
	if err := c.Node.Validate(); err != nil {
		t.Errorf("the node: %v", err)
	}
	if c.Kubelet.FileCheckInterval == 0 {
		t.Error("the kubelet's folder is never looked at")
	}
}

// survives writes what was loaded, every setting spelled out, and loads that.
func survives(t *testing.T, path string, c AgentConfiguration) {
	t.Helper()
	if len(c.validate()) > 0 {
		return // by what was taken over from the kubelet's files, where it is not checked
	}
	text, err := yaml.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Raw = text
	c.Health.IsDeadlineSet = true
	if again, err := Load(path); err != nil || !reflect.DeepEqual(c, again) {
		t.Errorf("written as\n%s\nit is loaded as %+v, %v, and was %+v", text, again, err, c)
	}
}
