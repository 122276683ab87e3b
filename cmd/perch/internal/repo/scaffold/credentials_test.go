package scaffold

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func chmod(t *testing.T, name string, mode fs.FileMode) {
	t.Helper()
	if err := os.Chmod(name, mode); err != nil {
		t.Fatal(err)
	}
}

func TestMountedFiles_FailsClosed(t *testing.T) {
	policy, err := os.ReadFile("../../../../../examples/configmaps/audit/policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		file, text, container string
		mode, directoryMode   fs.FileMode
		want                  string // empty: the file is copied
	}{
		"a private file":             {text: "hunter2", mode: 0o640, want: "not world-readable (mode 0640)"},
		"a private directory":        {text: "hunter2", directoryMode: 0o700, want: "not world-readable (mode 0700)"},
		"a token file":               {text: "hunter2,admin,1", container: "args: [--token-auth-file=/c/conf]", want: "referenced by --token-auth-file"},
		"a flag with a second word":  {text: "hunter2", container: "args: [--cloud-config, /c/conf]", want: "referenced by --cloud-config"},
		"a flag in a script":         {text: "hunter2", container: `command: [sh, -c, "exec kube-apiserver --encryption-provider-config=/c/conf"]`, want: "referenced by --encryption"},
		"a key in a list":            {text: "hunter2", container: `args: ["--tls-sni-cert-key=/x.crt,/c/conf:a.example", "--tls-sni-cert-key=/y.crt,/y"]`, want: "referenced by --tls-sni-cert-key"},
		"a variable":                 {text: "hunter2", container: "env: [{name: GOOGLE_APPLICATION_CREDENTIALS, value: /c/conf}]", want: "referenced by GOOGLE"},
		"a file name":                {file: "tokens.csv", text: "hunter2,admin,1", want: "named like a credentials file"},
		"INI with spaces":            {text: "[Global]\r\nPassword = \"hunter2\"\r\n", want: "Password looks"},
		"INI with hyphens":           {text: "application-credential-secret=hunter2\n", want: "secret looks"},
		"XML":                        {text: "<a><password>hunter2</password></a>", want: "password looks"},
		"YAML over two lines":        {text: "env:\n- name: PASSWORD\n  value: hunter2\n", want: "PASSWORD looks"},
		"a kubeconfig in JSON":       {text: `{"user": {"client-key-data": "hunter2"}}`, want: "kubeconfig"},
		"a directive":                {text: "user admin insecure-password hunter2\n", want: "contains a password"},
		"a password hash":            {text: "admin:$apr1$salt$hunter2\n", want: "contains a password"},
		"UTF-16":                     {text: "\xff\xfep\x00w\x00d\x00=\x00x\x00", want: "not UTF-8"},
		"an audit policy":            {text: string(policy), container: "args: [--audit-policy-file=/c/conf, --token-auth-file=/elsewhere]"},
		"settings about credentials": {text: "# The password is elsewhere.\nsecret-name = vsphere\nsecret-namespace = kube-system\ntoken-ttl = 5m\n"},
	} {
		t.Run(name, func(t *testing.T) {
			directory, file := t.TempDir(), cmp.Or(test.file, "conf")
			put(t, directory, file, test.text)
			chmod(t, filepath.Join(directory, file), cmp.Or(test.mode, 0o644))
			chmod(t, directory, cmp.Or(test.directoryMode, 0o755))
			_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(fmt.Sprintf(
				"    %s\n    volumeMounts: [{name: c, mountPath: /c, readOnly: true}]\n  volumes: [{name: c, hostPath: {path: %q}}]\n", test.container, directory))})
			mounted := FindMountedFiles(manifests)
			if len(mounted) != 1 {
				t.Fatalf("found %v", mounted)
			}
			if reason := mounted[0].SecretReason; !strings.Contains(reason, test.want) || strings.Contains(reason, "hunter2") {
				t.Errorf("the reason is %q, want %q", reason, test.want)
			}
			node := nodeselect.Node{Name: "cp-1"}
			r, err := importOne(t.Context(), nil, node.Name, manifests)
			if err != nil {
				t.Fatal(err)
			}
			if err := r.AddFiles(t.Context(), mounted); err != nil {
				t.Fatal(err)
			}
			_, err = fs.Stat(r.Tree(), "components/files/a-c/"+file)
			if isCopied := err == nil; isCopied != (test.want == "") {
				t.Errorf("copied: %v; the reason is %q", isCopied, mounted[0].SecretReason)
			}
		})
	}
}

func TestFindSecret_SearchesTextThatIsNotUTF8(t *testing.T) {
	toUTF16 := func(ascii string) string { return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }
	for sentence, test := range map[string]struct {
		data     string
		isSecret bool
	}{
		"UTF-16 with a password":    {toUTF16("password hunter2\r\n"), true},
		"UTF-16 without a password": {toUTF16("timeout 5s\r\n"), false},
		"UTF-8 appended to UTF-16":  {toUTF16("a\r\n") + "\npassword hunter2\n", true},
	} {
		t.Run(sentence, func(t *testing.T) {
			got := findSecret("a.cfg", []byte(test.data))
			if (got != "") != test.isSecret || strings.Contains(got, "hunter2") {
				t.Errorf("got %q", got)
			}
		})
	}
}
