package agentsettings_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode/utf16"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

const (
	// header ends with line 4.
	header    = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeSelector: {}}]\nagents:\n"
	recipient = "age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj"
	bucket    = "{url: https://s3.example.com/backups, accessKeyIDFile: token.txt, secretAccessKeyFile: other-token.txt}"
	// secret is part of every credential in these tests, and must appear in no message.
	secret = "s3cr3t"
)

// newRepository returns a repository whose cluster "c" has the files of testdata, which sops has encrypted.
func newRepository(t *testing.T) fstest.MapFS {
	t.Helper()
	ca := certtest.NewCA("store")
	repository := fstest.MapFS{
		"c/plain.txt":    {Data: []byte(secret)},
		"c/plain.json":   {Data: []byte(secret)},
		"c/ca.crt":       {Data: []byte(ca.CertificatePEM())},
		"c/other-ca.crt": {Data: []byte(certtest.NewCA("other").CertificatePEM())},
		"c/ca.pem":       {Data: []byte(ca.PEM())},
		"c/link.txt":     {Data: []byte("token.txt"), Mode: fs.ModeSymlink},
		"c/linked":       {Data: []byte("../shared"), Mode: fs.ModeSymlink},
	}
	entries, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		data, err := os.ReadFile("testdata/" + entry.Name())
		if err != nil {
			t.Fatal(err)
		}
		repository["c/"+entry.Name()] = &fstest.MapFile{Data: data}
	}
	token := repository["c/token.txt"]
	repository["shared/token.txt"] = token
	repository["c/document.txt"] = repository["c/document.yaml"]
	repository["c/truncated.txt"] = &fstest.MapFile{Data: token.Data[:len(token.Data)-10]}
	return repository
}

// parse takes the steps of a node. The rest of the fleet file must be valid, whatever the settings are.
func parse(t *testing.T, repository fstest.MapFS, fleetFile string) ([]agentsettings.Entry, render.AgentSettings, error) {
	t.Helper()
	fleet, err := nodeselect.Parse([]byte(fleetFile))
	if err != nil {
		t.Fatalf("the settings would stop the rollout of Pods: %v", err)
	}
	source, err := render.ReadAgentSettings(t.Context(), clusterdir.Open(repository, "c"), []byte(fleetFile), fleet)
	if err != nil {
		t.Fatal(err)
	}
	entries, err := agentsettings.Parse(source)
	return entries, source, err
}

// formatEntry returns a fleet file with one entry for all nodes, whose settings start in line 6.
func formatEntry(settings string) string {
	return header + "- nodeSelector: {}\n  " + strings.ReplaceAll(settings, "\n", "\n  ") + "\n"
}

func formatDestination(fields string) string {
	return "backup: {recipients: [" + recipient + "], destinations: [{" + fields + "}]}"
}

// listFields returns the paths of the fields of a type, with the index 0 for each list.
func listFields(typ reflect.Type, path string) (paths []string) {
	switch {
	case typ.Kind() == reflect.Pointer:
		return listFields(typ.Elem(), path)
	case typ.Kind() == reflect.Slice && typ.Elem().Kind() == reflect.Struct:
		return listFields(typ.Elem(), path+"[0]")
	case typ.Kind() != reflect.Struct || typ.Name() == "Duration":
		return []string{strings.TrimPrefix(path, ".")}
	}
	for field := range typ.Fields() {
		switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
		case field.Anonymous:
			paths = append(paths, listFields(field.Type, path)...)
		case name == "-": // Such a field must not be settable under its Go name either.
			paths = append(paths, strings.TrimPrefix(path+"."+field.Name, "."))
		case field.IsExported():
			paths = append(paths, listFields(field.Type, path+"."+name)...)
		}
	}
	return paths
}

// formatField returns the YAML that sets the field at a path.
func formatField(path, value string) string {
	for _, segment := range slices.Backward(strings.Split(path, ".")) {
		key, isList := strings.CutSuffix(segment, "[0]")
		if isList {
			value = "[" + value + "]"
		}
		value = "{" + key + ": " + value + "}"
	}
	return value[1 : len(value)-1]
}

// allowedFields lists all that Git may set. Before you add a field, check that it cannot stop a Pod, delete a backup, read a
// file of the node, or keep the next commit from arriving.
var allowedFields = strings.Fields(`backup.recipients metrics.listen
	backup.destinations[0].s3.url backup.destinations[0].s3.region backup.destinations[0].s3.caFile
	backup.destinations[0].s3.accessKeyIDFile backup.destinations[0].s3.secretAccessKeyFile
	backup.destinations[0].retention.count backup.destinations[0].retention.age
	notifications[0].url notifications[0].urlFile notifications[0].format notifications[0].cluster notifications[0].events
	notifications[0].secretFile notifications[0].bearerTokenFile notifications[0].caFile notifications[0].timeout`)

func TestParse_RejectsEveryOtherSettingOfTheAgent(t *testing.T) {
	repository := newRepository(t)
	fields := listFields(reflect.TypeFor[config.AgentConfiguration](), "")
	for _, known := range append([]string{"source.url", "source.verify.allowedSigners", "backup.retention.count", "state.dir"}, allowedFields...) {
		if !slices.Contains(fields, known) {
			t.Fatalf("%s is not among the fields %q", known, fields)
		}
	}
	for _, field := range fields {
		_, _, err := parse(t, repository, formatEntry(formatField(field, "/var/lib/a.prom")))
		problems, _ := errors.AsType[strictyaml.Problems](err)
		isRejected := slices.ContainsFunc(problems, func(p strictyaml.Problem) bool {
			isForbidden := p.IsUnknownField || strings.Contains(p.Message, "cannot come from Git")
			return isForbidden && p.Line == 6 && strings.HasPrefix("agents[0]."+field, p.Field)
		})
		if isRejected == slices.Contains(allowedFields, field) {
			t.Errorf("%s: rejected is %t: %v", field, isRejected, err)
		}
	}
}

func TestParse_RejectsFilesOfTheNodeInEveryField(t *testing.T) {
	repository := newRepository(t)
	for _, field := range allowedFields {
		if !strings.HasSuffix(field, "File") {
			continue
		}
		for name, want := range map[string]string{
			"/etc/kubernetes/pki/ca.key":      "must be a path in the repository",
			"../../etc/kubernetes/pki/ca.key": "is outside the repository",
			"base/../../../token.txt":         "is outside the repository",
			"link.txt":                        `"link.txt" is a symbolic link`,
			"linked/token.txt":                `"linked" is a symbolic link`,
			"../shared":                       `"../shared" is a directory`,
			"git-token":                       "names no file in the repository", // On a node, this names a systemd credential.
			"TOKEN.txt":                       "names no file in the repository",
			secret:                            "names no file in the repository",
			"/" + secret:                      "must be a path in the repository",
			"https://example.com/" + secret:   "names no file in the repository",
		} {
			_, _, err := parse(t, repository, formatEntry(formatField(field, name)))
			wantError(t, err, "perch.yaml line 6: agents[0]."+field+": "+want)
		}
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
		t.Errorf("want %q and no credential, got:\n%v", want, err)
	}
}

func TestParse_ExplainsMistakes(t *testing.T) {
	repository := newRepository(t)
	receiver := func(fields string) string { return formatEntry("notifications:\n- {" + fields + "}") }
	const inReceiver = "line 7: agents[0].notifications[0]"
	const hook = "url: https://hooks.example.com/a, "
	for _, c := range []struct{ file, want string }{
		{receiver("urlFile: plain.txt"), inReceiver + `.urlFile: "plain.txt" is in plaintext; run`},
		{receiver("urlFile: plain.json"), inReceiver + `.urlFile: "plain.json" is in plaintext; rename it`},
		{receiver("urlFile: unmatched.env"), inReceiver + `.urlFile: "unmatched.env" is in plaintext, because a rule`},
		{receiver("urlFile: document.yaml"), inReceiver + `.urlFile: "document.yaml" must hold only the value`},
		{receiver("urlFile: document.txt"), inReceiver + `.urlFile: "document.txt" must hold only the value`},
		{receiver("urlFile: empty.txt"), inReceiver + `.urlFile: "empty.txt" must hold only the value, but is empty`},
		{receiver("urlFile: truncated.txt"), inReceiver + `.urlFile: file "truncated.txt"`},
		{receiver(hook + "caFile: plain.txt"), inReceiver + `.caFile: "plain.txt" has no certificate`},
		{receiver(hook + "caFile: ca.pem"), inReceiver + `.caFile: "ca.pem" has a private key`},
		{receiver("format: slack, url: https://chat.example.com/" + secret), inReceiver + ".url: may be a credential"},
		{receiver("url: https://hooks.slack.com/services/" + secret), inReceiver + ".url: may be a credential"},
		{receiver(`url: "https://example.com/?token=` + secret + `"`), inReceiver + ".url: may be a credential"},
		{receiver("url: https://ada:" + secret + "@example.com"), inReceiver + ".url: must not contain a username"},
		{receiver("url:https://example.com/" + secret), inReceiver + ".url:…: unknown field"},
		{receiver(hook + "token: " + secret), inReceiver + ".token: unknown field"},
		{receiver("format: github, url: https://github.com/a/b, bearerTokenFile: token.txt"), inReceiver + ".cluster: is required"},
		{formatEntry("notifications: [{urlFile: token.txt}, {urlFile: ./token.txt}]"), "line 6: agents[0].notifications[1]: duplicates"},
		{formatEntry("metrics: {listen: 9435}"), `line 6: agents[0].metrics.listen: must be a string, got a number; write the address in quotes`},
		{formatEntry("metrics: {listen: ':2381'}"), "line 6: agents[0].metrics.listen: has the port of etcd"},
		{formatEntry("metrics: {listen: '[::1]:06443'}"), "line 6: agents[0].metrics.listen: has the port of kube-apiserver"},
		{formatEntry("metrics: {listen: '0.0.0.0:9435'}"), "line 6: agents[0].metrics.listen: is \"0.0.0.0:9435\", which other machines"},
		{formatEntry("source: {url: https://" + secret + "@example.com}"), "line 6: agents[0].source: unknown field; the fleet file can set only"},
		{formatEntry("backup: {schedule: '@daily'}"), "line 6: agents[0].backup.schedule: unknown field; the fleet file can set only"},
		{formatEntry("backup: {recipients: [AGE-SECRET-KEY-" + secret + "]}"), "line 6: agents[0].backup.recipients[0]: is a private key"},
		{formatEntry("backup: {destinations: [{s3: " + bucket + "}]}"), "line 6: agents[0].backup.recipients: is required"},
		{formatEntry(formatDestination("s3: " + strings.Replace(bucket, "//", "//id:"+secret+"@", 1))), "destinations[0].s3.url: must have no credentials"},
		{formatEntry(formatDestination("s3: " + bucket + ", retention: {count: -1}")), "line 6: agents[0].backup.destinations[0].retention.count: must be"},
		{header + "- metrics: {listen: ':9435'}\n", "line 5: agents[0]: "},
		{header + "- nodeSelector: {role: a}\n", "line 5: agents[0].nodeSelector.role: unknown field; labels belong under matchLabels"},
		{header + "- nodeNames: ['[']\n", "line 5: agents[0].nodeNames[0]: "},
		{header + "  metrics: {listen: ':9435'}\n", "line 4: agents: must be a list"},
		{header + "- text\n- nodeSelector: {}\n  metrics: {listen: ':2379'}\n", "line 7: agents[1].metrics.listen: has the port"},
		{header + "- &a\n  nodeNames: [a]\n  metrics: {textfile: /a.prom}\n- {<<: *a, nodeNames: [b]}\n", "line 7: agents[1].metrics.textfile: cannot"},
	} {
		for encoding, encode := range encodings {
			t.Run(encoding+" "+c.want, func(t *testing.T) {
				_, _, err := parse(t, repository, encode(c.file))
				wantError(t, err, c.want)
			})
		}
	}
}

var encodings = map[string]func(string) string{
	"LF":   func(text string) string { return text },
	"CRLF": func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
	"UTF-16": func(text string) string {
		var data []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
			data = binary.LittleEndian.AppendUint16(data, unit)
		}
		return string(data)
	},
}

func TestParse_AcceptsAnEmptySection(t *testing.T) {
	for _, file := range []string{header, header + "  []\n", strings.TrimSuffix(header, "agents:\n")} {
		if entries, _, err := parse(t, nil, file); len(entries) > 0 || err != nil {
			t.Errorf("got %v, %v for\n%s", entries, err, file)
		}
	}
}

const layeredEntries = header + `- nodeSelector: {}
  metrics: {listen: "127.0.0.1:9435"}
  backup: {recipients: [` + recipient + `]}
  notifications: &receivers
  - {urlFile: ../shared/token.txt, format: slack, caFile: ca.crt}
- nodeSelector: {matchLabels: {role: control-plane, certFile: x}}
  backup: {destinations: [{s3: ` + bucket + `}]}
- {nodeNames: [quiet-*], notifications: [], metrics: {}}
- {nodeNames: [quiet-2], notifications: *receivers}
nodes: [{name: cp-1, vars: {version: 1.30}}]
`

func TestSelect_LetsTheLastEntryWin(t *testing.T) {
	for encoding, encode := range encodings {
		t.Run(encoding, func(t *testing.T) {
			repository := newRepository(t)
			for _, name := range []string{"c/token.txt", "c/other-token.txt", "c/ca.crt"} {
				repository[name].Data = []byte(encode(string(repository[name].Data)))
			}
			entries, _, err := parse(t, repository, encode(layeredEntries))
			if err != nil {
				t.Fatal(err)
			}
			for want, node := range map[string]nodeselect.Node{
				`1 1 "127.0.0.1:9435" 1`: {Name: "cp-1", Labels: map[string]string{"role": "control-plane", "certFile": "x"}},
				`1 0 "127.0.0.1:9435" 1`: {Name: "worker-1"},
				`1 0 "" 0`:               {Name: "quiet-1"},
				`1 0 "" 1`:               {Name: "quiet-2"},
			} {
				s := agentsettings.Select(entries, node)
				got := fmt.Sprintf("%d %d %q %d", len(s.Backup.Recipients), len(s.Backup.Destinations), s.Metrics.Listen, len(s.Notifications))
				if got != want {
					t.Errorf("%s: got %s recipients, destinations, address and receivers; want %s", node.Name, got, want)
				}
			}
		})
	}
}

func TestSelect_ReturnsACopyWhoseFilesCanBeReplaced(t *testing.T) {
	entries, source, err := parse(t, newRepository(t), layeredEntries)
	if err != nil {
		t.Fatal(err)
	}
	node := nodeselect.Node{Name: "cp-1", Labels: map[string]string{"role": "control-plane", "certFile": "x"}}
	for range 2 {
		files := agentsettings.Select(entries, node).ListFiles()
		if len(files) != len(source.Files) {
			t.Errorf("got %d files, but the settings name %d", len(files), len(source.Files))
		}
		for _, file := range files {
			if source.Files[*file.Name].Content == nil {
				t.Errorf("%s names %q, which has not been read", file.Field, *file.Name)
			}
			*file.Name = "/replaced"
		}
	}
}
