//go:build e2e

package checkflags

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	overlayFile = "overlays/control-plane/kustomization.yaml"
	serverFile  = "base/kube-apiserver.yaml"
	serverFlag  = "    - --secure-port=6443\n"
)

// site has a podman with its own storage, and a registry with the API server and two versions of etcd.
type site struct {
	perch    string
	registry *node.Registry
	// runs is a file with a line for each container that perch has started.
	runs string
}

func newSite(t *testing.T) *site {
	dir := t.TempDir()
	s := &site{registry: node.StartRegistry(t), runs: filepath.Join(dir, "runs")}
	components, err := built.Components()
	s.perch = agenttest.Perch()
	if err != nil {
		t.Fatal(err)
	}
	for _, image := range []node.Image{
		{Name: "kube-apiserver:v1.37.3", Program: "kubernetes/kube-apiserver", BindsLowPorts: true},
		{Name: "etcd:3.6.16-0", Program: "etcd-3.6/etcd"},
		{Name: "etcd:3.7.3-0", Program: "etcd-3.7/etcd"},
	} {
		image.Name = s.registry.Address + "/" + image.Name
		image.Program = filepath.Join(components, image.Program)
		image.As = filepath.Base(image.Program)
		if err := s.registry.Push(image); err != nil {
			t.Fatal(err)
		}
	}
	podman, err := exec.LookPath("podman")
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, content string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	// A machine without CAP_SYS_RESOURCE cannot grant podman's default limits, and crun rejects hybrid cgroups.
	t.Setenv("CONTAINERS_CONF", write("containers.conf", fmt.Sprintf("[containers]\ndefault_ulimits = ['nofile=1024:1024', 'nproc=1024:1024']\n"+
		"[engine]\nruntime = 'runc'\ntmp_dir = '%s/tmp'\nevents_logger = 'none'\n", dir)))
	t.Setenv("CONTAINERS_STORAGE_CONF", write("storage.conf", fmt.Sprintf("[storage]\ndriver = 'vfs'\ngraphroot = '%s/root'\nrunroot = '%[1]s/run'\n", dir)))
	t.Setenv("CONTAINERS_REGISTRIES_CONF", write("registries.conf", fmt.Sprintf("[[registry]]\nlocation = %q\ninsecure = true\n", s.registry.Address)))
	write("podman", fmt.Sprintf("#!/bin/sh\n[ \"$1\" != run ] || echo \"$*\" >>%s\nexec %s \"$@\"\n", s.runs, podman))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return s
}

// newRepository returns the example fleet of three identical nodes, with etcd 3.6 and the images of the site.
func (s *site) newRepository(t *testing.T) *gittest.Repo {
	repo := gittest.New(t)
	if err := os.CopyFS(repo.Dir, os.DirFS("../../../examples/fleet")); err != nil {
		t.Fatal(err)
	}
	repo.Edit(overlayFile, "newTag: 3.7.3-0", "newTag: 3.6.16-0")
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		entry := "- name: registry.k8s.io/" + name + "\n"
		repo.Edit(overlayFile, entry, entry+"  newName: "+s.registry.Address+"/"+name+"\n")
	}
	repo.Edit("base/etcd.yaml", "    - --snapshot-count=10000\n", "    - --experimental-compact-hash-check-enabled=false\n")
	repo.CommitAll("Add the fleet")
	repo.Git("tag", "base")
	return repo
}

// validate returns the exit code and the output of perch validate, and the containers that it has run.
func (s *site) validate(t *testing.T, repo *gittest.Repo) (code int, output string, runs []string) {
	_ = os.Remove(s.runs) // The first call has no such file.
	result := testutil.In(t, repo.Dir).Run(s.perch, "validate", ".", "--nodes", "nodes.yaml", "--since", "base", "--check-flags", "podman")
	t.Log(result.Output)
	lines, _ := os.ReadFile(s.runs) // Without a container, there is no file.
	return result.Code, result.Output, strings.FieldsFunc(string(lines), func(r rune) bool { return r == '\n' })
}

func TestValidate_ChecksFlagsInImages(t *testing.T) {
	s := newSite(t)
	addFlag := func(flag string) func(*gittest.Repo) {
		return func(repo *gittest.Repo) { repo.Edit(serverFile, serverFlag, serverFlag+"    - "+flag+"\n") }
	}
	for _, tt := range []struct {
		name       string
		edit       func(*gittest.Repo)
		code, runs int
		output     string
	}{
		{"nothing runs without a change", func(*gittest.Repo) {}, 0, 0, `^valid: 3 nodes`},
		{"a good flag passes, and an unresolved one is named", addFlag("--event-ttl=2h"), 0, 1, `only the kubelet can resolve .*: --advertise-address`},
		{"a misspelled flag", addFlag("--event-tll=2h"), 1, 1, `^base/kube-apiserver.yaml line 29: .*unknown flag: --event-tll`},
		{"an unknown feature gate in a patch", func(repo *gittest.Repo) {
			repo.Write("overlays/control-plane/gate.yaml", "# A gate\n- {op: add, path: /spec/containers/0/command/-, value: --feature-gates=NoSuchGate=true}\n")
			repo.Edit(overlayFile, "patches:\n", "patches:\n- {path: gate.yaml, target: {name: kube-apiserver}}\n")
		}, 1, 1, `overlays/control-plane/gate.yaml line 2: .*unrecognized feature gate: NoSuchGate`},
		{"a flag that the new version has removed", func(repo *gittest.Repo) { repo.Edit(overlayFile, "3.6.16-0", "3.7.3-0") },
			1, 1, `^base/etcd.yaml line 53: .*not defined: -experimental-compact-hash-check-enabled`},
		{"a missing image", func(repo *gittest.Repo) { repo.Edit(overlayFile, "3.6.16-0", "3.6.99-0") }, 1, 0, `failed to pull image \S+/etcd:3.6.99-0 with podman`},
		{"a missing program", func(repo *gittest.Repo) { repo.Edit("base/etcd.yaml", "    - etcd\n", "    - /bin/etcd\n") }, 1, 1, `podman failed to run /bin/etcd .*no such file`},
		{"a step before a barrier", func(repo *gittest.Repo) {
			addFlag("--event-tll=2h")(repo)
			repo.CommitAll("Keep events for longer")
			repo.Edit(serverFile, "--event-tll", "--event-ttl")
			repo.CommitAll("Fix the flag\n\nBarrier: true")
		}, 1, 2, `at \w{12}: base/kube-apiserver.yaml.*unknown flag: --event-tll`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			repo := s.newRepository(t)
			tt.edit(repo)
			code, output, runs := s.validate(t, repo)
			if code != tt.code || len(runs) != tt.runs || !regexp.MustCompile("(?m)"+tt.output).MatchString(output) {
				t.Errorf("exit code %d after %d containers, want %d after %d, and output that matches %s", code, len(runs), tt.code, tt.runs, tt.output)
			}
			for _, run := range runs {
				isIsolated := strings.Contains(run, " --network=none --read-only --cap-drop=ALL --cap-add=NET_BIND_SERVICE --security-opt=no-new-privileges "+s.registry.Address)
				if !isIsolated {
					t.Errorf("podman %s is not isolated", run)
				}
			}
		})
	}
	t.Run("the API server needs its capability", func(t *testing.T) {
		image := s.registry.Address + "/kube-apiserver:v1.37.3"
		out, err := exec.CommandContext(t.Context(), "podman", "run", "--rm", "--network=none", "--cap-drop=ALL", image, "--version").CombinedOutput()
		if err == nil || !strings.Contains(strings.ToLower(string(out)), "operation not permitted") {
			t.Errorf("without NET_BIND_SERVICE: %v, %s; want the kernel to refuse the program", err, out)
		}
	})
}
