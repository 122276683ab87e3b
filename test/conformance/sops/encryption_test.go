//go:build e2e

package sops

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/render"
)

const (
	newConfigFile = "components/encryption/encryption.sops.yaml"
	secretsOnly   = "encrypted_regex: ^secret$"
	plainServer   = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  containers:
  - {name: kube-apiserver, image: "registry.k8s.io/kube-apiserver:v1.36.3", command: [kube-apiserver]}
`
	// existingConfig exempts events, and encrypts two rules with the same key.
	existingConfig = `# Ask the platform team before you edit this.
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- {resources: [events], providers: [identity: {}]}
- {resources: [secrets, '*.apps'], providers: [aescbc: {keys: [{name: key1, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}, identity: {}]}
- {resources: ['*.*'], providers: [aescbc: {keys: [{name: key1, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]}, identity: {}]}
`
)

// clusterRepo is a clone with a cluster in the directory of its rig.
type clusterRepo struct {
	*rig
	git   *gittest.Repo
	perch string
}

type encryptionResult struct {
	Steps           []struct{ Subject string }
	Keys            []string
	Commit, Rewrite string
}

// newClusterRepo returns a cluster of two nodes, in a directory that needs quotes, whose API servers have no configuration.
func newClusterRepo(t *testing.T, perch string) clusterRepo {
	r := clusterRepo{rig: newRig(t), git: gittest.New(t), perch: perch}
	r.dir = filepath.Join(r.git.Dir, "it's $a cluster")
	r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeSelector: {}}]\nnodes: [{name: cp-1}, {name: cp-2}]\n")
	r.put("base/kustomization.yaml", "# Keep this comment.\r\nresources:\r\n- kube-apiserver.yaml\r\n")
	r.put("base/kube-apiserver.yaml", plainServer)
	r.rule(secretsOnly, "age.txt", "other.txt")
	r.git.CommitAll("Start")
	return r
}

func (r clusterRepo) put(name, text string) { r.git.Write(filepath.Base(r.dir)+"/"+name, text) }

// mount gives the API servers a configuration from a volume.
func (r clusterRepo) mount(volume, generator string) {
	r.put("base/kube-apiserver.yaml", strings.Replace(plainServer, "[kube-apiserver]}",
		"[kube-apiserver, --encryption-provider-config=/e/config.yaml], volumeMounts: [{name: e, mountPath: /e}]}\n  volumes: [{name: e, "+volume+"}]", 1))
	r.put("base/kustomization.yaml", "namespace: kube-system\nresources: [kube-apiserver.yaml]\n"+generator)
}

func (r clusterRepo) commitConfig(text, rule string) {
	r.mount("secret: {secretName: e}", "secretGenerator: [{name: e, files: [config.yaml=keys.yaml]}]\n")
	r.create("base/keys.yaml", text, rule)
	r.git.CommitAll("Encrypt")
}

// shell runs a command at the root of the clone, with the directory of the cluster as $1.
func (r clusterRepo) shell(script string) (output string, code int) {
	env := append(slices.Clone(gittest.Env), testutil.Path(filepath.Dir(r.perch), filepath.Dir(r.program)), "HOME="+r.keys, "SOPS_AGE_KEY_FILE="+filepath.Join(r.keys, "age.txt"))
	result := testutil.Isolated(r, r.git.Dir, env...).Run("bash", "-c", script, "bash", r.dir)
	return result.Output, result.Code
}

// step runs a command and the commit that it prints, which must be complete and valid.
func (r clusterRepo) step(args, wantKeys string) (result encryptionResult) {
	r.Helper()
	out, code := r.shell(`perch encryption ` + args + ` "$1" -o json`)
	if code != 0 || json.Unmarshal([]byte(out), &result) != nil {
		r.Fatalf("exit code %d:\n%s", code, out)
	}
	if !regexp.MustCompile("^" + wantKeys + "$").MatchString(strings.Join(result.Keys, " ")) {
		r.Fatalf("the keys are %q, want %q", result.Keys, wantKeys)
	}
	if out, code := r.shell(result.Commit + ` && perch validate "$1" --since HEAD~1`); code != 0 || r.git.Git("status", "--porcelain") != "" {
		r.Fatalf("%s: exit code %d, or files are left:\n%s", result.Commit, code, out)
	}
	return result
}

// readKeys returns the keys for a resource, as a node with the given key decrypts them.
func (r clusterRepo) readKeys(identity, resource string) []controlplane.EncryptionKey {
	r.Helper()
	manifests, err := render.Overlays(r.Context(), os.DirFS(r.dir), []string{"base"}, "cp-1")
	if err != nil {
		r.Fatal(err)
	}
	text, err := manifests[0].Volumes[0].Files[0].Encrypted.Decrypt(r.identities[identity])
	if err != nil {
		r.Fatal(err)
	}
	config, err := controlplane.ParseEncryptionConfig(text)
	if err != nil {
		r.Fatal(err)
	}
	return config.Keys()[resource]
}

func (r clusterRepo) expectRefusal(script string, wantCode int, want string) {
	r.Helper()
	before := r.git.Git("status", "--porcelain", "--untracked-files=all") + r.git.Git("diff")
	if out, code := r.shell(script); code != wantCode || !strings.Contains(out, want) {
		r.Errorf("exit code %d, want %d and %q:\n%s", code, wantCode, want, out)
	}
	if after := r.git.Git("status", "--porcelain", "--untracked-files=all") + r.git.Git("diff"); after != before {
		r.Errorf("files have changed:\n%s", after)
	}
}

const (
	enable  = `perch encryption enable "$1"`
	rotate  = `perch encryption rotate "$1"`
	someKey = `key-\d{8}-\d{6}`
)

func TestEncryption_EditsRepository(t *testing.T) {
	perch := agenttest.Perch()

	t.Run("a key is added, used, replaced and retired", func(t *testing.T) {
		r := newClusterRepo(t, perch)
		r.expectRefusal(enable+" --dry-run", 0, "--dry-run")
		added := r.step("enable", "identity "+someKey)
		first := added.Keys[1]
		firstKey := r.readKeys("other.txt", "secrets")[1]
		if text := string(r.read(filepath.Join(r.dir, "base/kustomization.yaml"))); !strings.HasPrefix(text, "# Keep this comment.\r\n") || added.Rewrite != "" {
			t.Errorf("the kustomization is %q, and the rewrite %q", text, added.Rewrite)
		}
		if used := r.step("enable", first+" identity"); !strings.Contains(used.Commit, "Barrier: true") || !strings.Contains(used.Rewrite, "perch fleet wait) && ") {
			t.Errorf("the commands are %q and %q", used.Commit, used.Rewrite)
		}
		r.expectRefusal(enable, 0, "No steps remain")
		r.expectRefusal(enable, 0, "name: encryption-provider-config")

		second := r.step("rotate", first+" "+someKey+" identity").Keys[1]
		r.step("rotate", second+" "+first+" identity")
		keys := r.readKeys("other.txt", "secrets")
		if keys[1] != firstKey || keys[0].Secret == firstKey.Secret || strings.Contains(r.git.Git("log", "-p"), keys[0].Secret) {
			t.Error("the old key has changed, or the new one is the same or is readable")
		}
		if out, _ := r.shell(rotate + " --dry-run --retire " + first); !strings.HasPrefix(out, "All objects must have been rewritten") || !strings.Contains(out, "Backups") {
			t.Errorf("the output does not start with the conditions:\n%s", out)
		}
		r.step("rotate --retire "+first, second+" identity")
		r.step("rotate --retire identity", second)
	})

	t.Run("the data key of an older commit does not open a new key", func(t *testing.T) {
		r := newClusterRepo(t, perch)
		r.commitConfig(existingConfig, secretsOnly)
		file := filepath.Join(r.dir, "base/keys.yaml")
		wrappedKeys := regexp.MustCompile(`(?s)-----BEGIN AGE.*END AGE ENCRYPTED FILE-----`)
		oldKeys := wrappedKeys.Find(r.read(file))
		r.rule(secretsOnly, "age.txt")
		r.sops("updatekeys", "--yes", "base/keys.yaml")
		r.git.CommitAll("Withdraw a key")
		canOpen := func() bool {
			_, err := sops.Decrypt("keys.yaml", wrappedKeys.ReplaceAllLiteral(r.read(file), oldKeys), r.identities["age.txt"])
			return err == nil
		}
		if !canOpen() {
			t.Fatal("sops updatekeys has replaced the data key")
		}
		r.step("rotate", "key1 "+someKey+" identity")
		if canOpen() {
			t.Error("the old data key opens the new key")
		}
	})

	t.Run("sops gets no key in an argument or a file", func(t *testing.T) {
		r := newClusterRepo(t, perch)
		spy := t.TempDir()
		script := "#!/bin/sh\nfor word; do echo \"$word\"; [ \"$word\" = /dev/stdin ] || [ ! -f \"$word\" ] || cat \"$word\"; done >> " + spy + "/log\nexec " + r.program + " \"$@\"\n"
		if err := os.WriteFile(filepath.Join(spy, "sops"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		r.program = filepath.Join(spy, "sops")
		r.step("enable", ".*")
		r.step("enable", ".*")
		if log := string(r.read(filepath.Join(spy, "log"))); !strings.Contains(log, "ENC[") || strings.Contains(log, r.readKeys("age.txt", "secrets")[0].Secret) {
			t.Errorf("sops has got:\n%s", log)
		}
	})

	for name, rule := range map[string]string{"an existing file keeps all but its keys": secretsOnly, "so does one that is encrypted throughout": ""} {
		t.Run(name, func(t *testing.T) {
			r := newClusterRepo(t, perch)
			r.commitConfig(existingConfig, rule)
			file := filepath.Join(r.dir, "base/keys.yaml")
			r.write(file, []byte(strings.ReplaceAll(string(r.read(file)), "\n", "\r\n")))
			r.rule(rule, "age.txt", "other.txt")
			r.git.CommitAll("Check out on Windows, and change the recipients of new files")
			recipients, _ := sops.ListRecipients(file, r.read(file))

			r.step("rotate", "key1 "+someKey+" identity")
			result := r.step("rotate", someKey+" key1 identity")
			if after, err := sops.ListRecipients(file, r.read(file)); err != nil || !slices.Equal(after, recipients) {
				t.Errorf("the recipients are %v (%v), want %v", after, err, recipients)
			}
			keys := r.readKeys("age.txt", "secrets")
			if !strings.HasPrefix(keys[0].Prefix, "k8s:enc:aescbc:") || !slices.Equal(keys, r.readKeys("age.txt", "*.*")) || len(r.readKeys("age.txt", "events")) != 1 {
				t.Error("the provider has changed, a rule lacks the key, or the exempted one has it")
			}
			if !strings.Contains(string(r.sops("decrypt", "base/keys.yaml")), "# Ask the platform team") {
				t.Error("the comment is lost")
			}
			if !strings.Contains(result.Rewrite, `grep -xE 'secrets|[^.]*\.apps|.*' | paste -sd, -)" -A`) {
				t.Errorf("the rewrite does not cover all resources: %s", result.Rewrite)
			}
		})
	}

	t.Run("overlays that replace the command get the component themselves", func(t *testing.T) {
		r := newClusterRepo(t, perch)
		r.put("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: own, nodeSelector: {}}]\n")
		r.put("own/kustomization.yaml", "resources: [../own-base]\n")
		r.put("own-base/kustomization.yaml", "resources: [../base]\n"+
			"patches: [{target: {kind: Pod}, patch: '[{op: replace, path: /spec/containers/0/command, value: [kube-apiserver, --v=2]}]'}]\n")
		r.git.CommitAll("Add an overlay")
		if commit := r.step("enable", ".*").Commit; !strings.Contains(commit, "own/kustomization.yaml") || strings.Contains(commit, "base/") {
			t.Errorf("the commit is %s", commit)
		}
	})
}

func TestEncryption_RefusesWhatItCannotDecide(t *testing.T) {
	perch := agenttest.Perch()
	for name, c := range map[string]struct {
		prepare func(r clusterRepo)
		script  string
		code    int
		want    string
	}{
		"an uncommitted step":           {func(r clusterRepo) { r.shell(enable) }, enable, 4, "uncommitted changes in base/kustomization.yaml, " + newConfigFile},
		"a rotation without encryption": {func(clusterRepo) {}, rotate, 4, "run `perch encryption enable` first"},
		"no sops":                       {func(r clusterRepo) {}, `PATH=` + filepath.Dir(perch) + ` ` + enable, 4, "sops is not in the PATH"},
		"no rule":                       {func(r clusterRepo) { r.rule("path_regex: other", "age.txt") }, enable, 1, ".sops.yaml needs a rule"},
		"a rule that misses the key":    {func(r clusterRepo) { r.rule("encrypted_regex: ^kind$", "age.txt") }, enable, 4, "would leave the key in plaintext"},
		"a rule without the user":       {func(r clusterRepo) { r.rule(secretsOnly, "other.txt") }, enable, 1, "your own key must be"},
		"a key in plaintext":            {func(r clusterRepo) { r.commitConfig(existingConfig, "encrypted_regex: ^kind$") }, rotate, 4, "has a key in plaintext"},
		"a leftover component":          {func(r clusterRepo) { r.put(newConfigFile, "old") }, enable, 4, "components/encryption exists"},
		"a configuration on the host": {func(r clusterRepo) {
			r.mount("hostPath: {path: /etc/kubernetes/e}", "")
			r.git.CommitAll("Encrypt")
		}, rotate, 4, "/etc/kubernetes/e/config.yaml on the host"},
		"KMS": {func(r clusterRepo) {
			r.commitConfig("resources: [{resources: [secrets], providers: [kms: {apiVersion: v2, name: k, endpoint: 'unix:///k'}]}]\n", "")
		}, rotate, 4, "rotate the key in the KMS"},
		"a comment among the providers": {func(r clusterRepo) {
			r.commitConfig("resources:\n- resources: [secrets]\n  providers:\n  - aescbc:\n      # From 2024.\n      keys: [{name: a, secret: c2VjcmV0IGlzIHNlY3VyZQ==}]\n", secretsOnly)
		}, rotate, 4, "move any comments"},
		"a comment between the rules": {func(r clusterRepo) {
			r.commitConfig(strings.Replace(existingConfig, "- {resources: [secrets", "# These are encrypted.\n- {resources: [secrets", 1), secretsOnly)
		}, rotate, 4, "move any comments"},
		"a file that another cluster reads": {func(r clusterRepo) {
			r.commitConfig(existingConfig, secretsOnly)
			r.addOtherCluster()
		}, rotate, 4, "would also change other"},
		"a base that another cluster reads": {func(r clusterRepo) { r.addOtherCluster() }, enable, 4, "would also change other"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newClusterRepo(t, perch)
			c.prepare(r)
			r.expectRefusal(c.script, c.code, c.want)
		})
	}
}

func (r clusterRepo) addOtherCluster() {
	r.git.Write("other/perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: a, nodeSelector: {}}]\n")
	r.git.Write("other/a/kustomization.yaml", `resources: ["../../`+filepath.Base(r.dir)+`/base"]`+"\n")
	r.git.CommitAll("Add another cluster")
}
