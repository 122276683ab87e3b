//go:build crash

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// commits are what Git may say, by the name of the commit. In "bad" the Pod web takes over the host port of the Pod old:
// old is removed before web comes, and comes back after web was rolled back.
var commits = map[string][]string{
	"old":  {"etcd=etcd:1", "kube-apiserver=api:1", "old=old:1"},
	"good": {"etcd=etcd:2", "kube-apiserver=api:2", "web=web:1"},
	"bad":  {"etcd=etcd:2", "kube-apiserver=api:1", "web=web:bad"},

	"checked":       {"etcd=etcd:1", "kube-apiserver=api:1", "old=checked:1"},
	"misconfigured": {"etcd=etcd:1", "kube-apiserver=api:1", "old=checked:bad"},
}

// repository has its commits by name. All rigs have the same: their dates are fixed.
type repository struct {
	*gittest.Repo
	commits map[string]string
}

func makeRepository(t *testing.T) repository {
	t.Helper()
	const date = "2026-01-01T00:00:00Z"
	r := repository{gittest.New(t).WithEnv("GIT_AUTHOR_DATE="+date, "GIT_COMMITTER_DATE="+date), map[string]string{}}
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n")
	for _, name := range []string{"old", "good", "bad", "checked", "misconfigured"} {
		var files []string
		for _, p := range commits[name] {
			pod, image, _ := strings.Cut(p, "=")
			r.Write("pods/"+pod+".yaml", manifest(pod, image))
			files = append(files, pod+".yaml")
		}
		last := commits[name][len(commits[name])-1] // which mounts a file that says its own image
		pod, image, _ := strings.Cut(last, "=")
		r.Write("pods/"+pod+".yaml", manifest(pod, image)+"    volumeMounts: [{name: v, mountPath: /v}]\n  volumes: [{name: v, configMap: {name: c}}]\n")
		r.Write("pods/kustomization.yaml", "resources: ["+strings.Join(files, ", ")+"]\nconfigMapGenerator: [{name: c, namespace: kube-system, literals: [\"image="+image+"\"]}]\n")
		r.commits[name] = r.CommitAll(name)
	}
	return r
}

// says makes Git say a commit.
func (r repository) says(commit string) { r.Write(".git/refs/heads/main", r.commits[commit]+"\n") }

// leave takes the repository away, and returns what brings it back.
func (r repository) leave() (func() error, error) {
	away := r.Dir + ".away"
	return func() error { return os.Rename(away, r.Dir) }, os.Rename(r.Dir, away)
}

func manifest(pod, image string) string {
	port := ""
	if pod == "old" || image == "web:bad" {
		port = "\n    ports: [{containerPort: 80, hostPort: 8080}]"
	}
	annotations := ""
	if strings.HasPrefix(image, "checked:") {
		annotations = "\n  annotations: {perch/check-command: check}"
	}
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata:
  name: %s
  namespace: kube-system
  labels: {component: %s}%s
spec:
  containers:
  - name: main
    image: %s%s
`, pod, pod, annotations, image, port)
}

func put(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}
