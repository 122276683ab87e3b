package simulator

import (
	"bytes"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// This file has the events and the invariants of Secrets that SOPS has encrypted.

const (
	sopsTestdata = "../../../../internal/sops/testdata"
	rightKey     = "age.txt"
	wrongKey     = "other.txt"
	// password occurs in the plain text of every Secret.
	password = "hunter2"
)

// secretEvents occur only in worlds with a Secret.
var secretEvents = []happening{
	{what: "remove the key", odds: 4, on: func(_ *world, n *simNode, _ event) { n.installKey("") }},
	{what: "install a wrong key", odds: 4, on: func(_ *world, n *simNode, _ event) { n.installKey(wrongKey) }},
	{what: "install the right key", odds: 3, on: func(_ *world, n *simNode, _ event) { n.installKey(rightKey) }},
	{what: "push another Secret", odds: 8, git: func(w *world, e event) {
		e.a = slices.Index(pods, withFiles)
		w.content = w.content.with(e)
		w.push("another Secret")
	}},
	{what: "damage the files of the Secret", odds: 4, on: func(_ *world, n *simNode, e event) { n.spoilFiles(e.a%2 == 0) }},
}

// secret is an encrypted file that the Pod withFiles mounts.
type secret struct {
	name       string
	ciphertext []byte
	plaintext  []byte
	digest     string // This is the digest of the volume.
}

var loadSecrets = sync.OnceValue(func() []secret {
	var secrets []secret
	for _, name := range []string{"settings.env", "tls.key", "settings.json"} {
		s := secret{name: name, ciphertext: mustReadSOPSTestdata("encrypted", name), plaintext: mustReadSOPSTestdata("plain", name)}
		digest, err := sops.Digest(name, s.ciphertext)
		if err != nil {
			panic(err)
		}
		file := configmap.File{Path: "version", Mode: 0o644, Secret: true, Encrypted: &configmap.EncryptedFile{Digest: digest}}
		s.digest = configmap.Directory{Files: []configmap.File{file}}.Digest()
		secrets = append(secrets, s)
	}
	return secrets
})

func mustReadSOPSTestdata(dir, name string) []byte {
	data, err := os.ReadFile(filepath.Join(sopsTestdata, dir, name))
	if err != nil {
		panic(err)
	}
	return data
}

// secretOf returns the Secret that a version of the Pod mounts. Some versions share one.
func secretOf(version string) secret {
	secrets := loadSecrets()
	return secrets[int(version[0])%len(secrets)]
}

// findSecret returns the Secret whose volume has the given digest, or nil.
func findSecret(digest string) *secret {
	for _, s := range loadSecrets() {
		if s.digest == digest {
			return &s
		}
	}
	return nil
}

// keyState describes a node's key file. The node's mutex guards it.
type keyState struct {
	isKeyUnusable  bool
	wasKeyUnusable bool
	// syncsWithKey counts the syncs that have ended since the key file last changed.
	syncsWithKey int
}

func (n *simNode) keyFile() string { return filepath.Join(n.configDir(), "age.txt") }

// installKey replaces the node's key file with one from the test data, or removes it if the name is empty.
func (n *simNode) installKey(name string) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	n.isKeyUnusable = name != rightKey
	n.wasKeyUnusable = n.wasKeyUnusable || n.isKeyUnusable
	n.syncsWithKey = 0
	err := os.RemoveAll(n.keyFile())
	if err == nil && name != "" {
		err = os.WriteFile(n.keyFile(), mustReadSOPSTestdata("keys", name), 0o600)
	}
	if err != nil {
		n.world.t.Error(err)
	}
}

// checkKeyIsReported is called after each sync. A node that mounts a Secret warns exactly while its key is unusable,
// and a node whose key has always been usable refuses no Secret.
func (n *simNode) checkKeyIsReported(now status.Node) {
	if !n.world.begin.hasSecret {
		return
	}
	n.mutex.Lock()
	key := n.keyState
	n.syncsWithKey++
	n.mutex.Unlock()
	last := now.LastSync
	if last.Refusal != nil && last.Refusal.Reason == state.ReasonSecret && !key.wasKeyUnusable {
		n.world.fault("key: node %s has the right key, but refuses a Secret: %s", n.name, last.Error)
	}
	// The first sync may have begun before the key changed. An agent that is shutting down leaves the warnings to the next one.
	if key.syncsWithKey == 0 || last.PollResult != "unchanged" || last.Outcome == lifecycle.Interrupted {
		return
	}
	warns := slices.ContainsFunc(last.Warnings, func(w state.Warning) bool { return w.Kind == state.WarningSecrets })
	mountsSecret := slices.ContainsFunc(n.mounts(), func(digest string) bool { return findSecret(digest) != nil })
	switch {
	case warns && !key.isKeyUnusable:
		n.world.fault("key: node %s has the right key, but warns: %v", n.name, last.Warnings)
	case !warns && key.isKeyUnusable && mountsSecret:
		n.world.fault("key: node %s cannot decrypt the Secret that it mounts, and does not warn", n.name)
	}
}

// checkNoPlaintextLeaked checks that the plain text of Secrets is on the disk only in the volumes directory.
func (n *simNode) checkNoPlaintextLeaked() {
	forbidden := [][]byte{[]byte(password)}
	for _, s := range loadSecrets() {
		forbidden = append(forbidden, base64.StdEncoding.AppendEncode(nil, s.plaintext)) // JSON stores bytes in base64.
	}
	for _, dir := range []string{n.state(), n.folder()} {
		//nolint:errcheck // The function returns no error; a running agent may remove files meanwhile.
		filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			data, _ := os.ReadFile(path)
			if slices.ContainsFunc(forbidden, func(text []byte) bool { return bytes.Contains(data, text) }) {
				n.world.fault("plaintext: node %s stores a decrypted Secret in %s", n.name, path)
			}
			return nil
		})
	}
}
