// Package agenttest configures and starts the agents of all tests.
package agenttest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Header is the beginning of every agent configuration.
const Header = "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\n"

// defaults describes a node without a kubelet, and keeps the agent away from one on this machine. Such a node has no
// data of etcd, so the agent may create a cluster.
const defaults = `node: {name: cp-1}
kubelet: {config: $DIR/none, flags: [], staticPodPath: $DIR/manifests, rootDir: $DIR/kubelet}
health: {mode: none}
etcd: {allowBootstrap: true}
state: {dir: $DIR/state}
`

// Config returns the configuration of a node without a kubelet, whose files are in dir. Each of the given YAML sections replaces
// the default of the same name. $DIR stands for dir.
func Config(dir string, sections ...string) string {
	text := Header
	given := strings.Join(sections, "\n")
	for line := range strings.Lines(defaults) {
		if name, _, _ := strings.Cut(line, " "); !strings.Contains("\n"+given, "\n"+name) {
			text += line
		}
	}
	return strings.ReplaceAll(text+strings.TrimSuffix(given, "\n")+"\n", "$DIR", dir)
}

// WriteConfig writes Config to dir/perch.yaml, creates the default directories, and returns the file's path.
func WriteConfig(t testing.TB, dir string, sections ...string) string {
	t.Helper()
	path := filepath.Join(dir, "perch.yaml")
	err := errors.Join(os.MkdirAll(dir+"/manifests", 0o700), os.MkdirAll(dir+"/state", 0o700), os.WriteFile(path, []byte(Config(dir, sections...)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return path
}
