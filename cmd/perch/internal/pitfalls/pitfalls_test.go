package pitfalls

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/guard"
)

func parsePod(t *testing.T, spec string) render.Manifest {
	t.Helper()
	m, err := render.Parse("pod.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: pod, namespace: kube-system}\nspec:\n"+spec))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// newServer returns an API server that mounts files at /config.
func newServer(t *testing.T, flags string, files ...configmap.File) render.Manifest {
	t.Helper()
	dir := configmap.Directory{Files: files}
	m := parsePod(t, "  containers: [{name: c, image: i, volumeMounts: [{name: v, mountPath: /config}], command: [kube-apiserver, "+flags+"]}]\n"+
		"  volumes: [{name: v, hostPath: {path: "+dir.Path()+"}}]")
	m.Volumes = []configmap.Directory{dir}
	return m
}

func expectWarning(t *testing.T, m render.Manifest, want string) {
	t.Helper()
	expectNodeWarning(t, render.Manifests{m}, want)
}

// expectNodeWarning checks the beginning of the first message. An empty want stands for no warning.
func expectNodeWarning(t *testing.T, set render.Manifests, want string) {
	t.Helper()
	got := strings.Join(lists.Map(Find(set, guard.ReadRenderedFile), func(w Warning) string { return w.Message }), "\n")
	if (got == "") != (want == "") || !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if strings.Contains(got, "VALUE") {
		t.Errorf("the warning quotes a value: %s", got)
	}
}

func TestFind_ArgumentSlips(t *testing.T) {
	const folded, quoted = "--a of container c contains another flag", "--a of container c has quotes"
	for _, c := range []struct{ program, items, want string }{
		{"web", "- --a=VALUE\n - --b=VALUE", folded},
		{"web", "- --a\n\n  - '--b=VALUE'", folded},
		{"web", "- -a=VALUE\n - -b", "-a of"},
		{"web", "- -pVALUE\n - -b", "item 2"},
		{"web", "- --a\n- VALUE\n - --b", "item 3"},
		{"etcd", "- --a=VALUE\n  --b=VALUE", folded},
		{"etcd", "- --a=a VALUE\n - --b", folded},
		{"web", `- --a="VALUE"`, quoted},
		{"etcd", `- --a='VALUE'`, quoted},
		{"etcd", `- --a=“VALUE”`, quoted},
		{"etcd", `- --a=""`, quoted},
		{"etcd", `- --a=VALUE \`, "--a of container c ends"},
		{"etcd", "- >\n  --a=VALUE\n- --b", "--a of container c ends"},
		{"etcd", "- \"--a=b\"\n- --b=-\n- --c=Team A - Berlin\n- --d=\"a,b\",\"c\"\n- --e={\"a\":\"b\"}", ""},
		{"web", "- --exec=tar -cf - --gzip .\n- |\n  --template=text\n- --b", ""},
		{"sh", "- -ec\n- cat - --number", ""},
		{"sh", "- -c\n- |\n  exec etcd --a=\"b\" \\\n    --c='d'", ""},
	} {
		t.Run(c.items, func(t *testing.T) {
			items := strings.ReplaceAll("\n"+c.items, "\n", "\n    ")
			for _, start := range []string{"command:\n    - " + c.program, "command: [" + c.program + "]\n    args:"} {
				spec := "  containers:\n  - name: c\n    image: i\n    " + start + items + "\n"
				expectWarning(t, parsePod(t, spec), c.want)
				expectWarning(t, parsePod(t, strings.ReplaceAll(spec, "\n", "\r\n")), c.want)
			}
		})
	}
	expectWarning(t, parsePod(t, "  containers: [{name: d, image: i}]\n  initContainers: [{name: c, image: i, args: [--a='b']}]"), quoted)
}

func TestFind_AnonymousRequests(t *testing.T) {
	const flag = "--authentication-config"
	for _, c := range []struct {
		flags, file, want string
		isUnknown         bool
	}{
		{},
		{flags: "--anonymous-auth"},
		{flags: "--anonymous-auth=False", want: "--anonymous-auth"},
		{flags: "--anonymous-auth=false, --enable-bootstrap-token-auth=false"},
		{flags: flag + "=/config/main", file: "jwt: []"},
		{flags: flag + "=/config/main", file: "anonymous: {enabled: true}"},
		{flags: flag + "=/config/main", file: "anonymous:\r\n  enabled: false\r\n", want: flag},
		{flags: flag + "=/config/main", file: "anonymous: {enabled: true, conditions: [{path: /livez}]}", want: flag},
		{flags: flag + "=/config/main", file: "anonymous: {enabled: true, conditions: [{path: /livez}, {path: " + clusterInfoPath + "}]}"},
		{flags: flag + "=/config/encrypted", isUnknown: true},
		{flags: flag + "=/elsewhere", isUnknown: true},
	} {
		t.Run(c.flags+" "+c.file, func(t *testing.T) {
			m := newServer(t, "--enable-bootstrap-token-auth=true, "+c.flags,
				configmap.File{Path: "encrypted", Encrypted: &configmap.EncryptedFile{}}, configmap.File{Path: "main", Data: []byte(c.file)})
			expectWarning(t, m, c.want)
			if got := NeedsDiscoveryFile(render.Manifests{m}, guard.ReadRenderedFile); got != (c.want != "" || c.isUnknown) {
				t.Errorf("NeedsDiscoveryFile returned %t", got)
			}
		})
	}
}
