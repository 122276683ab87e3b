package guard

import (
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

var update = flag.Bool("update", false, "write the golden files anew")

// node makes a node's set of words like "etcd=registry.k8s.io/etcd:3.6.16-0": a Pod in kube-system, labelled with its
// name as the component. "main(etcd)=…" has another name, "main()=…" no label, "etcd@50=…" another wave. More images
// follow after a "+".
func node(t *testing.T, words string) render.Manifests {
	t.Helper()
	var set render.Manifests
	for _, word := range strings.Fields(words) {
		name, images, _ := strings.Cut(word, "=")
		name, wave, waved := strings.Cut(name, "@")
		component := name
		if before, after, named := strings.Cut(name, "("); named {
			name, component = before, strings.TrimSuffix(after, ")")
		}
		text := "apiVersion: v1\nkind: Pod\nmetadata:\n  namespace: kube-system\n  name: " + name + "\n"
		if component != "" {
			text += "  labels: {component: " + component + "}\n"
		}
		if waved {
			text += "  annotations: {perch/wave: \"" + wave + "\"}\n"
		}
		text += "spec:\n  containers:\n"
		for i, image := range strings.Split(images, "+") {
			text += "  - {name: c" + string(rune('0'+i)) + ", image: \"" + image + "\"}\n"
		}
		manifest, err := render.Parse(name+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, manifest)
	}
	set.Sort()
	return set
}

// objects fails unless exactly these things are objected to by this guard, in any order, and nothing by any other.
func objects(t *testing.T, c Change, guard nodeselect.Guard, want ...string) {
	t.Helper()
	var got []string
	for _, o := range Check(c) {
		if o.Rule.Alias != guard {
			t.Errorf("%s: %s: %s", o.Rule.Alias, o.Of, o.Reason)
		}
		if o.Reason == "" {
			t.Errorf("no reason for %s", o.Of)
		}
		got = append(got, o.Of)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTheLastControlPlanePodStays(t *testing.T) {
	const all = "etcd=e kube-apiserver=a kube-controller-manager=c kube-scheduler=s"
	const names = "kube-system/etcd, kube-system/kube-apiserver, kube-system/kube-controller-manager, kube-system/kube-scheduler"
	for name, tt := range map[string]struct{ before, after, want string }{
		"a control plane goes":                       {all, "", names},
		"a control plane makes room for others":      {all + " web=w", "web=w", names},
		"the only one goes":                          {"kube-scheduler=s", "web()=w", "kube-system/kube-scheduler"},
		"under its own name it has another label":    {"main(etcd)=e", "main(web)=e", "kube-system/main"},
		"one of them stays":                          {"etcd=e kube-scheduler=s", "kube-scheduler=s", ""},
		"the API server goes":                        {all, "etcd=e kube-scheduler=s", "kube-system/kube-apiserver"},
		"one of two API servers goes":                {all + " second(kube-apiserver)=a", all, ""},
		"it goes on under another name":              {"etcd=e", "main(etcd)=e", ""},
		"a node without one loses its Pods":          {"web=w", "", ""},
		"an etcd by its image alone is not labelled": {"backup()=etcd:3.6.1", "", ""},
		"an empty node stays empty":                  {"", "", ""},
		"a node becomes one":                         {"", all, ""},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: node(t, tt.before), After: node(t, tt.after)}, nodeselect.LastControlPlanePod, nonEmpty(tt.want)...)
		})
	}
}

func nonEmpty(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, "\n")
}

func TestAnOverrideLetsPassExactlyWhatItNames(t *testing.T) {
	objections := Check(Change{Before: node(t, "etcd=etcd:3.7.3"), After: node(t, "etcd=etcd:3.6.16")})
	if len(objections) != 1 {
		t.Fatalf("got %v", objections)
	}
	const exact = "kube-system/etcd 3.7.3 -> 3.6.16"
	for name, tt := range map[string]struct {
		overrides []nodeselect.Override
		stands    bool
	}{
		"none":                            {nil, true},
		"the one that is meant":           {[]nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: exact}}, false},
		"among others":                    {[]nodeselect.Override{{Guard: nodeselect.ForeignFile, Of: "a"}, {Guard: nodeselect.EtcdVersion, Of: exact}}, false},
		"one of another guard":            {[]nodeselect.Override{{Guard: nodeselect.VersionSkew, Of: exact}}, true},
		"one left behind by an earlier":   {[]nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.15"}}, true},
		"one that is a prefix":            {[]nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd 3.7.3 -> 3.6.1"}}, true},
		"one that is written differently": {[]nodeselect.Override{{Guard: nodeselect.EtcdVersion, Of: "kube-system/etcd v3.7.3 -> v3.6.16"}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if left := RemoveOverridden(objections, tt.overrides); (len(left) == 1) != tt.stands || len(objections) != 1 || objections[0].Of != exact {
				t.Errorf("got %v of %v", left, objections)
			}
		})
	}
}

func TestARefusalSaysEverythingAndWhatToAdd(t *testing.T) {
	objections := Check(Change{
		Before:         node(t, "etcd=registry.k8s.io/etcd:3.7.3-0 kube-apiserver=a:v1.37.2 kube-controller-manager=c:v1.37.2 kube-scheduler=s:v1.37.2"),
		After:          node(t, "etcd=registry.k8s.io/etcd:3.6.16-0 kube-apiserver=a:v1.36.5 kube-controller-manager=c:v1.36.5 kube-scheduler=s:v1.36.5"),
		KubeletVersion: "v1.37.2",
	})
	objections = append(objections, KubeletNotReady.Object("it does not answer"), DuplicatePod.Object("it defines Pod kube-system/etcd as well", "etcd.yaml.bak"))
	objections = append(objections, Check(Change{Before: node(t, "etcd=e")})...)
	const golden = "testdata/refusal.txt"
	got := (&Error{Objections: objections, ContentID: contentID}).Error() + "\n"
	if *update {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

func TestWhatARefusalPrintsOverridesIt(t *testing.T) {
	objections := Check(Change{
		Before: node(t, "etcd=etcd:3.7.3 kube-scheduler=s:v1.37.2"),
		After:  node(t, "etcd=etcd:3.6.16 kube-apiserver=a:v1.36.5 kube-scheduler=s:v1.38.0"),
	})
	if len(objections) != 2 {
		t.Fatalf("got %v", objections)
	}
	objections = append(objections, KubeletNotReady.Object("it is away"))
	for _, name := range []string{"etcd.yaml.bak", `a "b" \c`, "tab\tnew\nline\x01\x7f", "no\u00a0break\u2028é", "not \xff UTF-8", "# : {}"} {
		objections = append(objections, DuplicatePod.Object("it is there", name))
	}
	err := NewError(objections)
	var refused *Error
	if !errors.As(err, &refused) || len(refused.Objections) != len(objections) {
		t.Fatalf("got %v", err)
	}
	refused.ContentID = contentID
	_, lines, _ := strings.Cut(err.Error(), "\noverrides:")
	fleet, err := nodeselect.Parse([]byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: []\noverrides:" + lines))
	if err != nil {
		t.Fatalf("%v in\n%s", err, lines)
	}
	if left := RemoveOverridden(objections, ResolveOverrides(fleet.Overrides, contentID)); len(left) > 0 {
		t.Errorf("still standing: %q", left)
	}
}

func TestNothingToObjectToIsNoRefusal(t *testing.T) {
	overridden := RemoveOverridden([]Objection{KubeletNotReady.Object("x")}, []nodeselect.Override{{Guard: nodeselect.KubeletNotReady, Of: "kubelet"}})
	for _, objections := range [][]Objection{nil, {}, overridden} {
		if err := NewError(objections); err != nil {
			t.Errorf("got %v", err)
		}
	}
}
