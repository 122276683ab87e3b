package scaffold

import (
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
)

const (
	delayFlag      = "shutdown-delay-duration"
	watchGraceFlag = "shutdown-watch-termination-grace-period"
)

// listComponents replaces the components of the base with the named ones.
func (f testFleet) listComponents(names ...string) {
	f.Helper()
	base, _, _ := strings.Cut(f.read(baseFile), "components:")
	f.write(baseFile, base+"components: [../components/"+strings.Join(names, ", ../components/")+"]\n")
}

func readReleasedGracefulComponent(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile("testdata/graceful-0.11.0.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestFastRestartsComponent_LeavesEtcdAlone(t *testing.T) {
	f := newTestFleet(t, "1.37", threeNodes...)
	before := f.installed("cp-1")["etcd.yaml"]
	f.listComponents("fast-restarts")
	if got := f.installed("cp-1")["etcd.yaml"]; got != before {
		t.Errorf("etcd has changed to:\n%s", got)
	}
	f.wantValues("cp-1", controlplane.APIServer, "etcd-servers", "https://127.0.0.1:2379")
	f.wantValues("cp-1", controlplane.APIServer, delayFlag, "3s")
	f.wantValues("cp-1", controlplane.APIServer, watchGraceFlag, "2s")
	for _, name := range []string{controlplane.APIServer, controlplane.ControllerManager, controlplane.Scheduler} {
		if got := f.startupProbe("cp-1", name); got != (probeTiming{delaySeconds: 1, periodSeconds: 1, maxFailures: 250}) {
			t.Errorf("the startup probe of %s is %+v", name, got)
		}
	}
}

func TestFastRestartsComponent_KeepsFlagsThatTheBaseGetsLater(t *testing.T) {
	const command = "    - kube-apiserver\n"
	for _, words := range []string{"--" + delayFlag + "=9s", `"--` + delayFlag + `=9s"`, "--" + delayFlag + "\n    - 9s"} {
		t.Run(words, func(t *testing.T) {
			f := newTestFleet(t, "1.37", "cp-1", "cp-2")
			f.replace("base/kube-apiserver.yaml", command, command+"    - "+words+"\n")
			f.listComponents("fast-restarts", "graceful")
			f.wantValues("cp-1", controlplane.APIServer, delayFlag, "9s")
			f.wantValues("cp-1", controlplane.APIServer, watchGraceFlag, "2s")
		})
	}
}

func TestFastRestartsComponent_DelaysNoSingleNode(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1")
	for _, name := range []string{"graceful", "fast-restarts"} {
		f.listComponents(name)
		f.wantValues("cp-1", controlplane.APIServer, delayFlag)
		f.wantValues("cp-1", controlplane.APIServer, watchGraceFlag, "2s")
	}
	t.Run("the graceful component has the delay once the cluster has grown", func(t *testing.T) {
		for _, number := range []string{"2", "3"} {
			change := NodeChange{Added: nodeselect.Node{Name: "cp-" + number}, Address: "192.0.2.1" + number}
			edit, err := EditNodes(t.Context(), withSharedCache(os.DirFS(f.directory)), change)
			if err != nil {
				t.Fatal(err)
			}
			for name, data := range edit.Files {
				f.write(name, string(data))
			}
		}
		f.wantValues("cp-1", controlplane.APIServer, delayFlag)
		f.listComponents("fast-restarts", "graceful")
		f.wantValues("cp-1", controlplane.APIServer, delayFlag, "3s")
		f.wantValues("cp-1", controlplane.APIServer, "etcd-servers", allMembers)
	})
}

func TestGracefulComponent_RendersAsItWasReleased(t *testing.T) {
	f := newTestFleet(t, "1.37", threeNodes...)
	f.write("components/released/"+kustomizationFile, readReleasedGracefulComponent(t))
	f.listComponents("released")
	want := f.installed("cp-2")
	for _, names := range []string{"graceful", "graceful fast-restarts", "fast-restarts graceful", "released fast-restarts"} {
		f.listComponents(strings.Fields(names)...)
		if got := f.installed("cp-2"); !maps.Equal(got, want) {
			t.Errorf("with the components %s, the manifests are:\n%v", names, got)
		}
	}
}

func TestComponents_DoNotPatchASidecar(t *testing.T) {
	f := newTestFleet(t, "1.37", "cp-1", "cp-2")
	for pod, component := range map[string]string{
		"etcd":                    "graceful",
		"kube-apiserver":          "fast-restarts",
		"kube-scheduler":          "fast-restarts",
		"kube-controller-manager": "release-lease",
	} {
		f.write("components/sidecar/"+kustomizationFile, componentType+"patches:\n- patch: '{apiVersion: v1, kind: Pod, "+
			"metadata: {name: "+pod+", namespace: kube-system}, spec: {containers: [{name: shipper, image: shipper, command: [ship], "+
			"startupProbe: {exec: {command: [ready]}}}]}}'\n")
		f.listComponents(component, "sidecar")
		f.render("cp-1")

		f.listComponents("sidecar", component)
		repository := newRepository(os.DirFS(f.directory), Node{}.Node)
		fleet, err := readFleet(repository.tree)
		if err != nil {
			t.Fatal(err)
		}
		_, err = renderOverlays(t.Context(), repository.tree, []string{baseDir}, fleet.Nodes[0])
		for _, want := range []string{"components/" + component + "/kustomization.yaml line ", "list the component that adds it last"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with a sidecar in %s, got the error %v, want %q", pod, err, want)
			}
		}
	}
}
