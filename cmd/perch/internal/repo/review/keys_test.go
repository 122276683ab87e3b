package review

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// keyRepo is a repository whose API servers may mount an encryption configuration.
type keyRepo struct{ *gittest.Repo }

// newKeyRepo returns a repository on a branch of main, after one commit for each list of keys.
func newKeyRepo(t *testing.T, nodes string, history ...string) keyRepo {
	r := keyRepo{gittest.New(t)}
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n"+nodes)
	for _, keys := range history {
		r.commit(keys, barrier)
	}
	r.Git("checkout", "-q", "-b", "change")
	return r
}

// commit sets the providers, which are KMS plugins with the given names, or identity.
func (r keyRepo) commit(keys, trailer string) {
	pod := newPod("kube-apiserver", "v1.36.3")
	r.Write("a/kustomization.yaml", "resources: [pod.yaml]\n")
	if keys != "" {
		config := "resources:\n- resources: [secrets]\n  providers:\n"
		for name := range strings.FieldsSeq(keys) {
			provider := "kms: {apiVersion: v2, name: " + name + ", endpoint: 'unix:///kms.sock'}"
			if name == "identity" {
				provider = "identity: {}"
			}
			config += "  - " + provider + "\n"
		}
		r.Write("a/config.yaml", config)
		r.Write("a/kustomization.yaml", "resources: [pod.yaml]\nconfigMapGenerator: [{name: keys, namespace: kube-system, files: [config.yaml]}]\n")
		pod = strings.Replace(newPod("kube-apiserver", "v1.36.3", "--encryption-provider-config=/keys/config.yaml"), "]}]}",
			"], volumeMounts: [{name: keys, mountPath: /keys}]}], volumes: [{name: keys, configMap: {name: keys}}]}", 1)
	}
	r.Write("a/pod.yaml", pod)
	r.CommitAll("Use the keys " + keys + trailer)
}

func TestEngine_ChecksEncryptionKeys(t *testing.T) {
	const (
		several = "nodes: [{name: cp-1}, {name: cp-2}]\n"
		stall   = "every node would wait for the others"
		revert  = "a node that has applied it anyway would refuse the revert"
	)
	for name, c := range map[string]struct {
		nodes            string
		history, change  []string
		refusal, warning string
	}{
		"a key is added and used at once":         {several, []string{""}, []string{"a identity"}, stall, ""},
		"a key is dropped while it is in use":     {several, []string{"a b"}, []string{"b"}, stall, ""},
		"a barrier separates the two":             {several, []string{""}, []string{"identity a", "a identity"}, "", ""},
		"one of the steps does both":              {several, []string{"a"}, []string{"a b", "c a b"}, stall, ""},
		"a single API server waits for none":      {"nodes: [{name: cp-1}]\n", []string{""}, []string{"a identity"}, "", ""},
		"no nodes are listed":                     {"", []string{""}, []string{"a identity"}, "", "if the cluster has several API servers"},
		"no nodes are listed, with a barrier":     {"", []string{""}, []string{"identity a", "a identity"}, "", ""},
		"stalled encryption is reverted":          {several, []string{"", "a identity"}, []string{""}, "", revert},
		"a stalled rotation is reverted":          {several, []string{"a", "b a"}, []string{"a"}, "", revert},
		"encryption that is in use is removed":    {several, []string{"", "identity a", "a identity"}, []string{""}, "could no longer read", ""},
		"identity is added and used at once":      {several, []string{"a"}, []string{"identity a"}, stall, ""},
		"identity is appended before its use":     {several, []string{"a"}, []string{"a identity", "identity a"}, "", ""},
		"a single API server has not stalled":     {"nodes: [{name: cp-1}]\n", []string{"", "a identity"}, []string{""}, "could no longer read", ""},
		"the missing step is added after a stall": {several, []string{"", "a identity"}, []string{"identity a"}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRepo(t, c.nodes, c.history...)
			for _, keys := range c.change {
				r.commit(keys, barrier)
			}
			report, err := reviewSince(t, r.Dir, "main", Options{})
			if err != nil {
				t.Fatal(err)
			}
			expectFinding(t, report.Errors, "")
			expectFinding(t, report.Refusals, c.refusal)
			warnings := describeFindings(report.Warnings)
			if !strings.Contains(warnings, c.warning) || (c.warning == "" && (strings.Contains(warnings, stall) || strings.Contains(warnings, revert))) {
				t.Errorf("want the warning %q, got:\n%s", c.warning, warnings)
			}
		})
	}
}

func TestEngine_ReportsTheStartOfEncryption(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"a key moves before identity": {"identity a", "a identity", "starts to encrypt secrets"},
		"a key is only added":         {"identity a", "identity a b", ""},
		"a key replaces another":      {"a b", "b a", ""},
		"encryption is turned off":    {"a identity", "identity a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRepo(t, "nodes: [{name: cp-1}]\n", c.before)
			r.commit(c.after, barrier)
			report, err := reviewSince(t, r.Dir, "main", Options{})
			if err != nil {
				t.Fatal(err)
			}
			expectFinding(t, report.Irreversible, c.want)
		})
	}
}

func TestEngine_WarnsAboutUnstagedTokenKey(t *testing.T) {
	const several = "overlays: [{path: a, nodeSelector: {}}]\nnodes: [{name: cp-1}, {name: cp-2}]"
	// newServer takes the file that signs, followed by those that verify.
	newServer := func(files string) string {
		signer, verifiers, _ := strings.Cut(files, " ")
		flags := []string{"--service-account-signing-key-file=/" + signer}
		for file := range strings.FieldsSeq(verifiers) {
			flags = append(flags, "--service-account-key-file=/"+file)
		}
		return newPod("kube-apiserver", "v1.36.3", flags...)
	}
	for name, c := range map[string]struct{ fleet, before, after, want string }{
		"a key is added and used at once":    {several, "a.key a.pub", "b.key a.pub b.pub", "--service-account-key-file=/b.pub"},
		"a key is only added":                {several, "a.key a.pub", "a.key a.pub b.pub", ""},
		"an earlier key is used":             {several, "a.key a.pub b.pub", "b.key a.pub b.pub", ""},
		"a single API server waits for none": {oneNode, "a.key a.pub", "b.key a.pub b.pub", ""},
	} {
		t.Run(name, func(t *testing.T) {
			report := reviewFiles(t, Options{}, newTree(c.fleet, newServer(c.before)), newTree(c.fleet, newServer(c.after)))
			expectFinding(t, filterFindings(report.Warnings, "signing key"), c.want)
		})
	}

	t.Run("files from the repository are compared by their content", func(t *testing.T) {
		newKeys := func(private, public string) fs.FS {
			pod := strings.Replace(newServer("keys/key keys/pub"), "]}]}", "], volumeMounts: [{name: keys, mountPath: /keys}]}], volumes: [{name: keys, configMap: {name: keys}}]}", 1)
			tree := newTree(several, pod).(fstest.MapFS)
			tree["a/kustomization.yaml"].Data = []byte("resources: [pod.yaml]\nconfigMapGenerator: [{name: keys, namespace: kube-system, literals: [key=" + private + ", pub=" + public + "]}]\n")
			return tree
		}
		expectFinding(t, filterFindings(reviewFiles(t, Options{}, newKeys("a", "a"), newKeys("b", "ab")).Warnings, "signing key"), "/keys/pub")
		expectFinding(t, filterFindings(reviewFiles(t, Options{}, newKeys("a", "a"), newKeys("a", "ab")).Warnings, "signing key"), "")
	})
}
