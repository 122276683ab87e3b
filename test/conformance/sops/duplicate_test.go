//go:build e2e

package sops

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/sops"
)

func TestDuplicateKeys_AcceptedAsSopsWritesThem(t *testing.T) {
	all := newRig(t)
	for name, text := range map[string]string{
		"twice.json":   `{"a": "one", "a": "two"}`,
		"twice.env":    "A=\nA=one\nA=two\n",
		"keys.ini":     "[s]\na = one\na = two\n",
		"sections.ini": "[s]\na = one\n[s]\na = two\n",
	} {
		t.Run(name, func(t *testing.T) {
			r := &rig{t, all.program, all.keys, t.TempDir(), all.identities}
			r.create(name, text, "")
			r.same(name, "age.txt")
		})
	}
}

func TestDuplicateKeys_RejectedIfAddedWithoutSops(t *testing.T) {
	all := newRig(t)
	for name, test := range map[string]struct{ text, metadata, added string }{
		"a.yaml": {"a: one\n", "sops:\n", "a: ''\n"},
		"a.json": {`{"a": "one"}`, `"sops": {`, `"a": "",`},
		"a.env":  {"A=one\n", "sops_mac=", "A=\n"},
		"a.ini":  {"[s]\na = one\n", "[sops]", "a =\n"},
		"binary": {"one", `"sops": {`, `"data": "",`},
	} {
		t.Run(name, func(t *testing.T) {
			r := &rig{t, all.program, all.keys, t.TempDir(), all.identities}
			r.create(name, test.text, "")
			text := strings.Replace(string(r.read(filepath.Join(r.dir, name))), test.metadata, test.added+test.metadata, 1)
			if _, err := sops.Digest(name, []byte(text)); err == nil || !strings.Contains(err.Error(), "twice") {
				t.Errorf("got %v for\n%s", err, text)
			}
		})
	}
}
