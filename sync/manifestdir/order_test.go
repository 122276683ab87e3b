package manifestdir_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// holder is a Pod by what it holds of the node: ports as "1 2/UDP 10.0.0.1:3", and a folder.
type holder struct {
	name, ports, dir string
	wave             int
	component, image string
	readOnly         bool
	kind             string // of the folder, which may be none
}

func (h holder) manifest(t *testing.T) render.Manifest {
	t.Helper()
	var ports []string
	for _, port := range strings.Fields(h.ports) {
		number, protocol, _ := strings.Cut(port, "/")
		ip := ""
		if at := strings.LastIndex(number, ":"); at >= 0 {
			ip, number = number[:at], number[at+1:]
		}
		ports = append(ports, fmt.Sprintf("{containerPort: %s, hostPort: %s, hostIP: %q, protocol: %q}", number, number, ip, protocol))
	}
	mounts, volumes := "", ""
	if h.dir != "" {
		mounts = fmt.Sprintf("{name: data, mountPath: /data, readOnly: %v}", h.readOnly)
		volumes = fmt.Sprintf("{name: data, hostPath: {path: %q, type: %q}}", h.dir, h.kind)
	}
	return parse(t, h.name+".yaml", fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system, labels: {component: %q}, annotations: {perch/wave: "%d"}}
spec:
  containers: [{name: a, image: "i%s", ports: [%s], volumeMounts: [%s]}]
  volumes: [%s]
`, h.name, h.component, h.wave, h.image, strings.Join(ports, ", "), mounts, volumes))
}

// planned returns the plan from one set of owned Pods to another, as "+added ~replaced -removed !added-early".
func planned(t *testing.T, from, to []holder) (string, []manifestdir.Change) {
	t.Helper()
	dir := t.TempDir()
	var owned, set render.Manifests
	for _, h := range from {
		manifest := h.manifest(t)
		write(t, dir, manifest.File, string(manifest.Bytes(1)))
		owned = append(owned, manifest)
	}
	for _, h := range to {
		set = append(set, h.manifest(t))
	}
	scan, err := manifestdir.New(dir).Scan()
	if err != nil {
		t.Fatal(err)
	}
	changes := scan.Plan(set, owned)
	var got []string
	for _, change := range changes {
		sign := map[manifestdir.Action]string{manifestdir.Add: "+", manifestdir.Replace: "~", manifestdir.Remove: "-"}[change.Action]
		if change.Early {
			sign = "!"
		}
		got = append(got, sign+strings.TrimSuffix(change.File, ".yaml"))
	}
	return strings.Join(got, " "), changes
}

func TestWhoGivesSomethingUpGoesFirst(t *testing.T) {
	other := holder{name: "z", image: "z"}
	for _, c := range []struct {
		name     string
		from, to []holder
		want     string
	}{
		{"a port of a Pod that stays", []holder{{name: "a", wave: 1}, {name: "b", wave: 9, ports: "1"}}, []holder{{name: "a", wave: 1, ports: "1"}, {name: "b", wave: 9, ports: "2"}}, "~b ~a"},
		{"a chain of them", []holder{{name: "a", ports: "1"}, {name: "b", ports: "2"}, {name: "c", ports: "3"}}, []holder{{name: "a", ports: "2"}, {name: "b", ports: "3"}, {name: "c", ports: "4"}}, "~c ~b ~a"},
		{"a chain that ends in a removal", []holder{{name: "a", ports: "1"}, {name: "b", ports: "2"}}, []holder{{name: "a", ports: "2"}, {name: "c", ports: "1"}}, "-b ~a +c"},
		{"a port of every address", []holder{{name: "a"}, {name: "b", ports: "0.0.0.0:1"}}, []holder{{name: "a", ports: "10.0.0.1:1"}, {name: "b"}}, "~b ~a"},
		{"a port of another address", []holder{{name: "a"}, {name: "b", ports: "10.0.0.2:1"}}, []holder{{name: "a", ports: "10.0.0.1:1"}, {name: "b"}}, "~a ~b"},
		{"a port of IPv6's every address, which the kubelet takes for one", []holder{{name: "a"}, {name: "b", ports: ":::1"}}, []holder{{name: "a", ports: "10.0.0.1:1"}, {name: "b"}}, "~a ~b"},
		{"a port of another protocol", []holder{{name: "a"}, {name: "b", ports: "1/UDP"}}, []holder{{name: "a", ports: "1/TCP"}, {name: "b"}}, "~a ~b"},
		{"a port of the default protocol", []holder{{name: "a"}, {name: "b", ports: "1"}}, []holder{{name: "a", ports: "1/TCP"}, {name: "b"}}, "~b ~a"},
		{"a swap, of which the higher wave makes way", []holder{{name: "a", wave: 9, ports: "1"}, {name: "b", wave: 1, ports: "2"}}, []holder{{name: "a", wave: 9, ports: "2"}, {name: "b", wave: 1, ports: "1"}}, "-a ~b +a"},
		{"a ring of three", []holder{{name: "a", ports: "1"}, {name: "b", ports: "2"}, {name: "c", ports: "3"}}, []holder{{name: "a", ports: "2"}, {name: "b", ports: "3"}, {name: "c", ports: "1"}}, "-c ~b ~a +c"},
		{"two rings that share a Pod", []holder{{name: "a", ports: "1 3"}, {name: "b", ports: "2"}, {name: "c", ports: "4"}}, []holder{{name: "a", ports: "2 4"}, {name: "b", ports: "1"}, {name: "c", ports: "3"}}, "-b -c ~a +b +c"},
		{"a data folder", []holder{other, {name: "old", dir: "/data"}}, []holder{other, {name: "new", dir: "/data/"}}, "-old +new"},
		{"a data folder of a Pod that stays", []holder{{name: "a"}, {name: "b", dir: "/data"}}, []holder{{name: "a", dir: "/data"}, {name: "b"}}, "~b ~a"},
		{"a folder that nobody writes to", []holder{other, {name: "old", image: "1", dir: "/pki", readOnly: true}}, []holder{other, {name: "new", dir: "/pki", readOnly: true}}, "+new -old"},
		{"a folder of the machine", []holder{other, {name: "old", image: "1", dir: "/var/log"}}, []holder{other, {name: "new", dir: "/var/log"}}, "+new -old"},
		{"a folder that two share already", []holder{{name: "a"}, {name: "b", dir: "/data"}}, []holder{{name: "a", dir: "/data"}, {name: "b", dir: "/data", image: "2"}}, "~a ~b"},
		{"a socket", []holder{other, {name: "old", image: "1", dir: "/cri.sock", kind: "Socket"}}, []holder{other, {name: "new", dir: "/cri.sock", kind: "Socket"}}, "+new -old"},
		{"a port that is not given up", []holder{{name: "a"}, {name: "b", ports: "1"}}, []holder{{name: "a", ports: "1"}, {name: "b", ports: "1", image: "2"}}, "~a ~b"},
		{"a component under another name", []holder{other, {name: "old", component: "etcd", image: "1"}}, []holder{other, {name: "new", component: "etcd"}}, "-old +new"},
		{"a component that stays", []holder{other, {name: "old", component: "etcd", image: "1"}}, []holder{{name: "z", component: "etcd"}}, "~z -old"},
		{"a spec on the node's paths under another name", []holder{other, {name: "old", dir: "/pki", readOnly: true}}, []holder{other, {name: "new", dir: "/pki", readOnly: true}}, "-old +new"},
		{"a spec that has nothing of the node", []holder{other, {name: "old"}}, []holder{other, {name: "new"}}, "+new -old"},
		{"the only Pod under another name", []holder{{name: "old", ports: "1"}}, []holder{{name: "new", ports: "1"}}, "!new -old ~new"},
		{"the only two under one name", []holder{{name: "a", ports: "1"}, {name: "b", ports: "2"}}, []holder{{name: "c", ports: "1 2"}}, "-a !c -b ~c"},
		{"the only two under other names", []holder{{name: "a", ports: "1"}, {name: "b", ports: "2"}}, []holder{{name: "c", ports: "1"}, {name: "d", ports: "2"}}, "-a +c -b +d"},
		{"the only Pod, and one of an earlier wave", []holder{{name: "old", wave: 9, ports: "1"}}, []holder{{name: "new", wave: 9, ports: "1"}, {name: "first", wave: 1}}, "+first -old +new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got, _ := planned(t, c.from, c.to); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestSidecarsHoldPortsAndInitContainersDoNot(t *testing.T) {
	const text = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {hostNetwork: true, " +
		"initContainers: [{name: i, image: %s, %s ports: [{containerPort: 1}]}], containers: [{name: a, image: x}]}\n"
	for policy, want := range map[string]string{"restartPolicy: Always,": "remove b.yaml", "": "add a.yaml"} {
		dir := t.TempDir()
		old := parse(t, "b.yaml", fmt.Sprintf(text, "b", "old", policy))
		write(t, dir, "b.yaml", string(old.Bytes(1)))
		write(t, dir, "foreign.yaml", pod("foreign", "x"))
		scan, err := manifestdir.New(dir).Scan()
		if err != nil {
			t.Fatal(err)
		}
		first := scan.Plan(render.Manifests{parse(t, "a.yaml", fmt.Sprintf(text, "a", "new", policy))}, render.Manifests{old})[0]
		if got := fmt.Sprint(first.Action, " ", first.File); got != want {
			t.Errorf("with %q the first change is %q, want %q", policy, got, want)
		}
	}
}

func TestWhatMakesWayBelongsToTheWaveOfWhoComesNext(t *testing.T) {
	from := []holder{{name: "a", wave: 10}, {name: "b", wave: 30, ports: "1"}, {name: "c", wave: 20, ports: "2"}, {name: "d"}}
	to := []holder{{name: "a", wave: 10, ports: "1"}, {name: "b", wave: 30, ports: "2"}, {name: "c", wave: 20, ports: "3"}}
	got, changes := planned(t, from, to)
	var waves []int
	for _, change := range changes {
		waves = append(waves, change.Wave())
	}
	if want := "~c ~b ~a -d [10 10 10 1048576]"; got+" "+fmt.Sprint(waves) != want {
		t.Errorf("got %s %v, want %s", got, waves, want)
	}
}

// A crash after the early addition, or after the removal, leaves a Pod behind that the kubelet has refused for good.
func TestWhatWasAddedEarlyIsWrittenOnceMoreWheneverThePlanIsMade(t *testing.T) {
	_, changes := planned(t, []holder{{name: "old", ports: "1"}}, []holder{{name: "new", ports: "1"}})
	dir := manifestdir.New(t.TempDir())
	old := *changes[1].Old
	write(t, dir.Path(), old.File, string(old.Bytes(1)))
	set, owned := render.Manifests{*changes[0].New}, render.Manifests{old}
	for _, next := range []struct {
		carried manifestdir.Change
		want    string
	}{{changes[0], "[remove old.yaml replace new.yaml]"}, {changes[1], "[replace new.yaml]"}, {changes[2], "[]"}} {
		if err := dir.Apply(next.carried, 7); err != nil {
			t.Fatal(err)
		}
		scan, err := dir.Scan()
		if err != nil {
			t.Fatal(err)
		}
		left := []string{}
		for _, change := range scan.Plan(set, owned) {
			left = append(left, fmt.Sprint(change.Action, " ", change.File))
		}
		if fmt.Sprint(left) != next.want {
			t.Errorf("after %s %s: left is %v, want %s", next.carried.Action, next.carried.File, left, next.want)
		}
	}
}
