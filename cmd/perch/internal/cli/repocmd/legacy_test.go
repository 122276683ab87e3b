package repocmd

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const (
	scaffoldTestdata = "../../repo/scaffold/testdata/"
	legacyComponent  = "components/node-values/kustomization.yaml"
)

// newFixtureRepo returns a clone with a fixture of package scaffold committed in dir.
func newFixtureRepo(t *testing.T, fixture, dir string) *gittest.Repo {
	t.Helper()
	repo := gittest.New(t)
	if err := os.CopyFS(filepath.Join(repo.Dir, dir), os.DirFS(scaffoldTestdata+fixture)); err != nil {
		t.Fatal(err)
	}
	repo.CommitAll("Start")
	return repo
}

// executeInRepo runs a command line that has DIR in place of a directory. It returns the output and the error.
func executeInRepo(t *testing.T, line, dir string) (string, error) {
	t.Helper()
	o := &cli.Options{}
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(newLocalInit(o), newNodeCommand(o), NewUpgrade(o), NewEncryption(o), NewValidate(o))
	args := strings.Fields(line)
	for i, arg := range args {
		if arg == "DIR" {
			args[i] = dir
		}
	}
	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(args)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

func TestLegacyLayout_KeepsItsDigests(t *testing.T) {
	// These digests were printed by perch render of release 0.11.0. Another digest would restart Pods.
	digests := map[string]map[string]string{
		"1.37": {
			"cp-1": "8074d9c4865d160d6d0c6dc89151785b2cce9c32a8fcfe9fd5a50154fa6bbf03",
			"cp-2": "d22c5f42b102bf66aeeea2ec0b238ffe5d9c7857e2970725aea869552517f403",
			"cp-3": "04c6e2c7dbfc0aa3d0fff67e3a4cc0dacad950c6a4614095606d32b8ea503240",
		},
		"1.37-ipv6": {
			"cp-1": "74ad3bfc9811ef5c112b77d567fbd9ebc5e971d6bb4bf4a42463e393fa74b365",
			"cp-2": "c124dcda49d8937b2299213e22d6d0e385e393950350febc1fb6982665c8ec30",
			"cp-3": "1d5b5d11dc0cfe41de75af9198a19945f2fbaa4a8e846f95079ec0e539b2bd0f",
		},
	}
	for _, generator := range []string{"477bb69", "2796997", "335d436"} {
		for cluster, nodes := range digests {
			t.Run(generator+"/"+cluster, func(t *testing.T) {
				dir := newFixtureRepo(t, "legacy/"+generator+"/"+cluster, "").Dir
				mustExecute(t, NewValidate, dir)
				for node, want := range nodes {
					var result RenderResult
					out := mustExecute(t, NewRender, dir, "--node", node, "-o", "json")
					if err := json.Unmarshal([]byte(out), &result); err != nil || result.Digest != want {
						t.Errorf("%s has digest %s, want %s; error %v", node, result.Digest, want, err)
					}
				}
			})
		}
	}
}

func TestLegacyLayout_ValidateRejectsEditsWithoutEffect(t *testing.T) {
	const overwrites = "a node-specific value overwrites this field"
	for name, test := range map[string]struct {
		generator, file, old, edited, want string
		// fix holds the replacement in the component that the error advises.
		fix [2]string
	}{
		"a placeholder that nothing replaces": {
			generator: "335d436", file: "kube-apiserver",
			old: "    - kube-apiserver\n", edited: "    - kube-apiserver\n    - --bind-address=PER-NODE\n",
			want: "spec.containers[0].command[1]: contains PER-NODE",
		},
		"a field that the nodes overwrite": {
			generator: "335d436", file: "kube-apiserver",
			old: "host: PER-NODE\n        path: /readyz", edited: "host: 127.0.0.1\n        path: /readyz",
			want: overwrites,
			fix:  [2]string{`- spec.containers.[name=(?m)^["']?kube-apiserver["']?(\s#|$)].readinessProbe.httpGet.host`, ""},
		},
		"a flag that the nodes overwrite": {
			generator: "477bb69", file: "kube-apiserver",
			old: "--advertise-address=PER-NODE", edited: "--advertise-address=192.0.2.100",
			want: "base/kube-apiserver.yaml line 15: Pod kube-system/kube-apiserver: " + overwrites,
		},
		"a flag that a field path matches in part": {
			generator: "477bb69", file: "kube-apiserver",
			old: "    - kube-apiserver\n", edited: "    - kube-apiserver\n    - --x--advertise-address=a\n",
			want: overwrites,
			fix:  [2]string{"[=--advertise-address=]", "[=^--advertise-address=]"},
		},
		"a container that a field path matches in part": {
			generator: "477bb69", file: "etcd",
			old: "  hostNetwork:", edited: "  - {name: etcd-backup, image: b:1, command: [b, --name=daily]}\n  hostNetwork:",
			want: overwrites,
			fix:  [2]string{"[name=etcd].command.[=--name=]", "[name=^etcd$].command.[=--name=]"},
		},
		"a flag that the base has lost": {
			generator: "335d436", file: "kube-apiserver",
			old:  "    - --advertise-address=PER-NODE\n",
			want: "unable to find field",
		},
	} {
		t.Run(name, func(t *testing.T) {
			repo := newFixtureRepo(t, "legacy/"+test.generator+"/1.37", "")
			repo.Edit("base/"+test.file+".yaml", test.old, test.edited)
			if out, err := executeInRepo(t, "validate DIR", repo.Dir); err == nil || !strings.Contains(out, test.want) {
				t.Errorf("error %v, want %q in\n%s", err, test.want, out)
			}
			if test.fix[0] != "" {
				repo.Edit(legacyComponent, test.fix[0], test.fix[1])
				mustExecute(t, NewValidate, repo.Dir)
			}
		})
	}
	t.Run("the placeholder is ordinary text in the present layout", func(t *testing.T) {
		repo := newFixtureRepo(t, "golden/1.37", "")
		repo.Edit("base/etcd.yaml", "  labels:\n", "  labels:\n    scope: PER-NODE\n")
		mustExecute(t, NewValidate, repo.Dir)
	})
}

func TestLegacyLayout_IsNotEdited(t *testing.T) {
	for _, cluster := range []string{"", "clusters/prod"} {
		repo := newFixtureRepo(t, "legacy/477bb69/1.37", cluster)
		dir := filepath.Join(repo.Dir, cluster)
		for _, line := range []string{
			"init --into DIR --from " + scaffoldTestdata + "kubeadm/1.36/cp-1",
			"init --into DIR --pod kube-system/dns",
			"node add cp-4 DIR --ip 192.0.2.14",
			"node remove cp-3 DIR",
			"upgrade DIR --to v1.37.3",
			"upgrade DIR --to v1.37.3 --record",
			"upgrade DIR --to v1.37.3 --dry-run",
			"encryption enable DIR",
			"encryption rotate DIR",
		} {
			_, err := executeInRepo(t, line, dir)
			if exit, ok := errors.AsType[*cli.ExitError](err); !ok || exit.Code != cli.ExitRefused {
				t.Errorf("%s: error %v, want a refusal", line, err)
			}
			gittest.AssertErrorContains(t, err, "`perch init --convert "+dir+"` with perch 0.11.0")
			if changes := repo.Git("status", "--short"); changes != "" {
				t.Fatalf("%s changed files:\n%s", line, changes)
			}
		}
	}
}

func TestLegacyLayout_IsRecognizedByItsContent(t *testing.T) {
	generated, err := os.ReadFile(scaffoldTestdata + "legacy/477bb69/1.37/" + legacyComponent)
	if err != nil {
		t.Fatal(err)
	}
	const ownComponent = "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\ncommonAnnotations: {a: b}\n"
	const nodes = "nodes: [{name: cp-1}, {name: cp-2}, {name: cp-3}]\n"
	for name, test := range map[string]struct {
		fixture   string
		edit      func(*gittest.Repo)
		isRefused bool
	}{
		"the conversion has left a person's file beside the component": {
			fixture: "golden/1.37",
			edit:    func(r *gittest.Repo) { r.Write("components/node-values/README.md", "Replaces PER-NODE.\n") },
		},
		"the component is no longer used": {
			fixture: "golden/1.37",
			edit:    func(r *gittest.Repo) { r.Write(legacyComponent, string(generated)) },
		},
		"a person has written a component of the same name": {
			fixture: "golden/1.37",
			edit: func(r *gittest.Repo) {
				r.Write(legacyComponent, ownComponent)
				r.Edit("base/kustomization.yaml", "resources:", "components: [../components/node-values]\nresources:")
			},
		},
		"the conversion would not find the base": {
			fixture: "legacy/477bb69/1.37",
			edit: func(r *gittest.Repo) {
				r.Git("mv", "base", "shared")
				for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
					r.Edit("overlays/"+node+"/kustomization.yaml", "../base", "../shared")
				}
			},
		},
		"a legacy repository lists its nodes": {
			fixture:   "legacy/477bb69/1.37",
			edit:      func(r *gittest.Repo) { r.Edit("perch.yaml", "overlays:\n", nodes+"overlays:\n") },
			isRefused: true,
		},
		"no Pod has a node-specific value": {
			fixture: "legacy/477bb69/1.37",
			edit: func(r *gittest.Repo) {
				r.Write("base/kustomization.yaml", "resources: [kube-scheduler.yaml]\n")
				for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
					r.Write("overlays/"+node+"/kustomization.yaml", "resources: [../../base]\n")
				}
			},
			isRefused: true,
		},
		"only the base mentions the placeholder": {
			fixture:   "legacy/477bb69/1.37",
			edit:      func(r *gittest.Repo) { r.Edit(legacyComponent, "PER-NODE", "the placeholder") },
			isRefused: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			repo := newFixtureRepo(t, test.fixture, "")
			test.edit(repo)
			repo.CommitAll("Edit")
			mustExecute(t, NewValidate, repo.Dir)
			_, err := executeInRepo(t, "upgrade DIR --to v1.37.3", repo.Dir)
			if test.isRefused {
				gittest.AssertErrorContains(t, err, "older layout")
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
