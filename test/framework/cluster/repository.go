package cluster

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// Repository is a fleet repository on a real Git server that listens on the switch.
type Repository struct {
	*gittest.Repo
	URL string
	c   *Cluster
}

// Repository makes one for the time of the test, with an overlay for each node, of its Manifests. Nothing is committed yet. The fleet file's rollout is
// given, in YAML, or empty.
func (c *Cluster) Repository(ctx context.Context, rollout string) *Repository {
	c.t.Helper()
	r := &Repository{Repo: gittest.New(c.t), c: c}
	r.URL, _ = r.Serve(c.Switch.IP)
	fleet := "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n"
	for _, m := range c.Nodes {
		manifests, err := m.Manifests(ctx)
		if err != nil {
			c.t.Fatal(err)
		}
		resources := "resources:\n"
		for name, content := range manifests {
			resources += "- " + name + "\n"
			r.Write(filepath.Join(m.Name, name), string(content))
		}
		r.Write(filepath.Join(m.Name, "kustomization.yaml"), resources)
		fleet += fmt.Sprintf("- {path: %[1]s, nodeNames: [%[1]s]}\n", m.Name)
	}
	r.Write("perch.yaml", fleet+rollout)
	return r
}

// Edit replaces text in the manifest of a component of all nodes, or of those that are named.
func (r *Repository) Edit(component, old, next string, nodes ...string) {
	r.c.t.Helper()
	if nodes == nil {
		nodes = Names[:]
	}
	for _, name := range nodes {
		r.Repo.Edit(filepath.Join(name, component+".yaml"), old, next)
	}
}

// AddFlag gives a component of all nodes, or of those that are named, one more flag.
func (r *Repository) AddFlag(component, flag string, nodes ...string) {
	r.c.t.Helper()
	first := "- command:\n    - " + component + "\n"
	r.Edit(component, first, first+"    - "+flag+"\n", nodes...)
}

// Push commits all that has changed in the work tree and returns the commit.
func (r *Repository) Push(subject string) string {
	r.c.t.Helper()
	commit := r.CommitAll(subject)
	r.c.Say("pushed %.12s: %s", commit, subject)
	return commit
}
