package agent_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// sealed is a site whose etcd mounts a file that sops has encrypted.
type sealed struct {
	*audited
	identity string
}

func newSealed(t *testing.T) *sealed {
	t.Helper()
	s := &sealed{newAudited(t), filepath.Join(t.TempDir(), "age.txt")}
	s.forRollout.Volumes = volumes.New(s.root, s.identity)
	s.rebuild()
	return s
}

func (s *sealed) sops(file string) string {
	s.t.Helper()
	text, err := os.ReadFile("../../internal/sops/testdata/" + file)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// key gives the node one of the keys; none: it loses the one it has.
func (s *sealed) key(name string) {
	s.t.Helper()
	err := os.RemoveAll(s.identity)
	if err == nil && name != "" {
		err = os.WriteFile(s.identity, []byte(s.sops("keys/"+name)), 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sealed) push(image, text string) {
	s.t.Helper()
	s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [etcd.yaml]\nsecretGenerator: [{name: s, files: [policy=encryption.yaml]}]\n")
	s.put("pods/etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec:\n"+
		"  containers: [{name: a, image: "+image+", volumeMounts: [{name: v, mountPath: /v}]}]\n  volumes: [{name: v, secret: {secretName: s}}]\n")
	s.put("pods/encryption.yaml", text)
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "-m", image)
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
}

// refused wants the newest commit not to be begun, and returns why.
func (s *sealed) refused() string {
	s.t.Helper()
	before := s.file("etcd.yaml")
	s.sync(lifecycle.Refused)
	if s.file("etcd.yaml") != before {
		s.t.Error("the Pod was changed all the same")
	}
	last := s.Store.LastSync()
	if last.Refusal == nil || last.Refusal.Reason != state.ReasonSecret {
		s.t.Errorf("it is refused for %+v", last.Refusal)
	}
	return last.Error
}

func TestAPodWhoseSecretCannotBeOpenedIsNotBegun(t *testing.T) {
	s := newSealed(t)
	text := s.sops("encrypted/encryption.yaml")
	s.key("other.txt")
	s.push("etcd:1", text)
	if why := s.refused(); !strings.Contains(why, `this node cannot decrypt a Secret that Pod kube-system/etcd mounts: file "pods/encryption.yaml" is encrypted for age1`) {
		t.Errorf("it is refused since %s", why)
	}
	s.key("age.txt")
	s.sync(lifecycle.Confirmed) // by the same commit
	if s.policy() != s.sops("plain/encryption.yaml") {
		t.Errorf("etcd reads %q", s.policy())
	}
	s.push("etcd:1", strings.Replace(text, "name: key1", "name: key2", 1)) // which is in plain text, and which the MAC covers
	if why := s.refused(); !strings.Contains(why, "pods/encryption.yaml") {
		t.Errorf("a changed file is refused since %s", why)
	}
}

// When it is needed, nobody may be there to give the node another key.
func TestAStandInWhoseSecretCannotBeOpenedIsRefusedAtOnce(t *testing.T) {
	s := newSealed(t)
	text := s.sops("encrypted/encryption.yaml")
	s.key("age.txt")
	s.push("etcd:1", text)
	s.sync(lifecycle.Confirmed)
	s.key("")
	s.put("pods/dns.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: dns, namespace: kube-system, annotations: {perch/stands-in-for: app=dns}}\nspec:\n"+
		"  priorityClassName: system-node-critical\n  priority: 2000001000\n"+
		"  containers: [{name: a, image: \"dns:1\", volumeMounts: [{name: v, mountPath: /v}]}]\n  volumes: [{name: v, secret: {secretName: d}}]\n")
	s.put("pods/order.yaml", s.sops("encrypted/order.yaml"))
	s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [etcd.yaml, dns.yaml]\nsecretGenerator: [{name: s, files: [policy=encryption.yaml]}, {name: d, files: [order.yaml]}]\n")
	s.git(s.tree, "add", "-A")
	s.git(s.tree, "commit", "-q", "-m", "a stand-in")
	s.git(s.tree, "push", "-q", "origin", "HEAD:main")
	if why := s.refused(); !strings.Contains(why, "this node cannot decrypt a Secret that Pod kube-system/dns mounts") {
		t.Errorf("it is refused since %s", why)
	}
}

func TestALostKeyChangesNothing(t *testing.T) {
	s := newSealed(t)
	text := s.sops("encrypted/encryption.yaml")
	s.key("age.txt")
	s.push("etcd:1", text)
	s.sync(lifecycle.Confirmed)
	s.key("")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, s.identity) {
		t.Errorf("the log does not name the lost key:\n%s", log)
	}
	if log := s.sync(lifecycle.Unchanged); log != "" {
		t.Errorf("the log says\n%s", log)
	}
	s.push("etcd:2", text)
	s.sync(lifecycle.Confirmed)
	if s.policy() != s.sops("plain/encryption.yaml") {
		t.Errorf("etcd reads %q", s.policy())
	}
	if err := os.WriteFile(filepath.Join(s.mounted(), "policy"), []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, s.identity) || s.policy() != "mine" {
		t.Errorf("etcd reads %q; the log says\n%s", s.policy(), log)
	}
	s.key("ssh_ed25519")
	if s.sync(lifecycle.Unchanged); s.policy() != s.sops("plain/encryption.yaml") {
		t.Errorf("with another key that opens it etcd reads %q", s.policy())
	}
}

// Neither an edited file nor a deleted one can be restored without the key. That keeps no other Pod back.
func TestALostKeyKeepsNoOtherPodBack(t *testing.T) {
	for name, harm := range map[string]func(*sealed) error{
		"an edited file": func(s *sealed) error {
			return os.WriteFile(filepath.Join(s.mounted(), "policy"), []byte("mine"), 0o644)
		},
		"a deleted folder": func(s *sealed) error { return os.RemoveAll(s.mounted()) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSealed(t)
			s.key("age.txt")
			s.push("etcd:1", s.sops("encrypted/encryption.yaml"))
			s.sync(lifecycle.Confirmed)
			s.key("")
			if err := harm(s); err != nil {
				t.Fatal(err)
			}
			before := s.file("etcd.yaml")
			s.put("pods/other.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: other, namespace: kube-system}\nspec: {containers: [{name: a, image: a}]}\n")
			s.put("pods/kustomization.yaml", "namespace: kube-system\nresources: [etcd.yaml, other.yaml]\nsecretGenerator: [{name: s, files: [policy=encryption.yaml]}]\n")
			s.git(s.tree, "add", "-A")
			s.git(s.tree, "commit", "-q", "-m", "another Pod")
			s.git(s.tree, "push", "-q", "origin", "HEAD:main")
			s.sync(lifecycle.Confirmed)
			if s.file("other.yaml") == "" || s.file("etcd.yaml") != before {
				t.Error("the other Pod is not there, or etcd was changed")
			}
		})
	}
}

// A node that got its key later opens what `sops updatekeys` has written since, although no Pod changes for it.
func TestANewRecipientRestartsNothingAndIsKept(t *testing.T) {
	s := newSealed(t)
	text := s.sops("encrypted/encryption.yaml")
	second := strings.Index(text, "        - enc:") + 1
	second += strings.Index(text[second:], "        - enc:")
	ageOnly := text[:second] + text[strings.Index(text, "    encrypted_regex"):]
	s.key("age.txt")
	s.push("etcd:1", ageOnly)
	s.sync(lifecycle.Confirmed)
	manifest := s.file("etcd.yaml")
	s.push("etcd:1", text)
	s.sync(lifecycle.Unchanged)
	s.key("ssh_ed25519")
	if err := os.RemoveAll(s.mounted()); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Failed) // without Git
	if s.policy() != s.sops("plain/encryption.yaml") || s.file("etcd.yaml") != manifest {
		t.Errorf("etcd reads %q", s.policy())
	}
}

// wantWarning checks that the status has a warning of a kind that contains all parts.
func (s *sealed) wantWarning(kind state.WarningKind, parts ...string) {
	s.t.Helper()
	warnings := s.Store.LastSync().Warnings
	for _, warning := range warnings {
		isLacking := func(part string) bool { return !strings.Contains(warning.Message, part) }
		if warning.Kind == kind && !slices.ContainsFunc(parts, isLacking) {
			return
		}
	}
	s.t.Errorf("warnings = %q, want one of kind %s with %q", warnings, kind, parts)
}

func (s *sealed) wantWarningCount(want int) {
	s.t.Helper()
	if warnings := s.Store.LastSync().Warnings; len(warnings) != want {
		s.t.Errorf("warnings = %q, want %d", warnings, want)
	}
}

// newRunningSealed returns a site that runs etcd with its Secret.
func newRunningSealed(t *testing.T, key string) *sealed {
	t.Helper()
	s := newSealed(t)
	s.key(key)
	s.push("etcd:3.6.1", s.sops("encrypted/encryption.yaml"))
	s.sync(lifecycle.Confirmed)
	s.wantWarningCount(0)
	return s
}

func TestSecrets_WarnsWhenUpdatekeysDropsTheNode(t *testing.T) {
	s := newRunningSealed(t, "ssh_ed25519")
	text := s.sops("encrypted/encryption.yaml")
	second := strings.Index(text, "        - enc:") + 1
	second += strings.Index(text[second:], "        - enc:")
	s.push("etcd:3.6.1", text[:second]+text[strings.Index(text, "    encrypted_regex"):])

	polled := s.Poller.Poll(t.Context())
	next, err := polled.Revision, polled.Err
	if err != nil {
		t.Fatal(err)
	}
	if preview, err := s.Rollout.Preview(t.Context(), next, false); err != nil || len(preview.Warnings) != 1 {
		t.Errorf("warnings of the preview = %q, %v; want one", preview.Warnings, err)
	}
	s.sync(lifecycle.Unchanged)
	s.wantWarning(state.WarningSecrets, "kube-system/etcd", "pods/encryption.yaml", "sops updatekeys")

	s.push("etcd:3.6.1", text)
	s.sync(lifecycle.Unchanged)
	s.wantWarningCount(0)
}

func TestSecrets_WarnsWhenFilesAndKeyAreLost(t *testing.T) {
	s := newRunningSealed(t, "age.txt")
	s.key("")
	if err := os.RemoveAll(s.mounted()); err != nil {
		t.Fatal(err)
	}
	s.sync(lifecycle.Unchanged)
	s.wantWarning(state.WarningVolumes, "kube-system/etcd", "are missing", s.identity)

	s.key("age.txt")
	s.sync(lifecycle.Unchanged)
	s.wantWarningCount(0)
	if s.policy() != s.sops("plain/encryption.yaml") {
		t.Errorf("etcd reads %q", s.policy())
	}
}

func TestSecrets_MissingIdentityOnlyWarns(t *testing.T) {
	s := newSealed(t)
	deleted := filepath.Join(t.TempDir(), "old.txt")
	s.forRollout.Volumes = volumes.New(s.root, deleted, s.identity)
	s.rebuild()
	s.key("age.txt")
	s.push("etcd:3.6.1", s.sops("encrypted/encryption.yaml"))
	s.sync(lifecycle.Confirmed)
	s.wantWarning(state.WarningSecrets, deleted, "remove it from secrets.identities")
	s.wantWarningCount(1)
}

// The container runtime creates an empty directory in place of a missing one. A Pod that restarted with it would have no Secret.
func TestSecrets_PodIsNotRestartedWithoutItsFiles(t *testing.T) {
	s := newRunningSealed(t, "age.txt")
	s.ReportDrift = true
	s.rebuild()
	s.key("")
	if err := os.Remove(filepath.Join(s.mounted(), "policy")); err != nil {
		t.Fatal(err)
	}
	s.push("etcd:3.6.2", s.sops("encrypted/encryption.yaml"))
	if why := s.refused(); !strings.Contains(why, s.identity) {
		t.Errorf("reason = %q, want the name of the lost key", why)
	}
}
