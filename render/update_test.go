package render

import (
	"bytes"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render/podcheck"
)

// Some of these look like numbers, as one UID in some thousand does.
var uids = []string{"3a5f0c9d2b7e41668c0d9e8f7a6b5c4d", "12345678901234567890123456789012", "1234567890123456789012345678e012", "00000000000000000000000000000000"}

func TestTheUIDOfAnUpdateIsNoContent(t *testing.T) {
	for _, uid := range uids {
		for name, m := range map[string]Manifest{
			"YAML":                       mustParse(t, etcdYAML),
			"what only JSON can write":   mustParse(t, `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a"},"spec":{"containers":[{"name":"a","args":["\tb\nc\n"]}]}}`),
			"a manifest without a UID":   mustParse(t, string(mustParse(t, etcdYAML).Bytes(1))),
			"a manifest with another":    mustParse(t, string(mustParse(t, etcdYAML).Update(1, "other"))),
			"a manifest put together so": {Data: []byte(etcdYAML), Digest: mustParse(t, etcdYAML).Digest},
		} {
			text := m.Update(3, uid)
			back := mustParse(t, string(text))
			if back.Digest != m.Digest || back.Stamp != (Stamp{Digest: m.Digest, Attempt: 3, UID: uid}) {
				t.Errorf("%s, %s: came back with digest %s, stamp %+v; the digest was %s", name, uid, back.Digest, back.Stamp, m.Digest)
			}
			if back.Pod.UID != "" || bytes.Contains(back.Content(), []byte("uid:")) {
				t.Errorf("%s, %s: the content has it:\n%s", name, uid, back.Content())
			}
			if !bytes.Equal(back.Bytes(4), m.Bytes(4)) {
				t.Errorf("%s, %s: written without a UID it is\n%s\nand was\n%s", name, uid, back.Bytes(4), m.Bytes(4))
			}
		}
	}
}

func TestAnUpdateSaysFirstWhatToDoBeforeAnEdit(t *testing.T) {
	text := string(mustParse(t, etcdYAML).Update(1, uids[0]))
	first, rest, _ := strings.Cut(text, "\n")
	if !strings.HasPrefix(first, "# ") || !strings.Contains(first, "delete metadata.uid") || !strings.Contains(rest, "\n  uid: ") {
		t.Errorf("written is\n%s", text)
	}
}

// Whoever sets the UID of a Pod by hand has another Pod than who does not.
func TestAUIDThatPerchHasNotWrittenIsContent(t *testing.T) {
	plain := mustParse(t, etcdYAML)
	fixed := mustParse(t, strings.Replace(etcdYAML, "  name: etcd\n", "  name: etcd\n  uid: mine\n", 1))
	if fixed.Digest == plain.Digest || fixed.Stamp.UID != "" || fixed.Pod.UID != "mine" {
		t.Errorf("digest %s, as without it; stamp %+v", fixed.Digest, fixed.Stamp)
	}
	if _, err := podcheck.Check(fixed.Data, "n"); err == nil || !strings.Contains(err.Error(), "metadata.uid: must not be set") {
		t.Errorf("a user may give one: %v", err)
	}
}

// What the first release has written, byte by byte.
func TestAFileOfTheFirstReleaseIsReadAsBefore(t *testing.T) {
	const written = `apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/attempt: "7"
    perch/digest: 6d2f4f0b4f8ad1a9b4d3d1ea2aa9a3ca0a3d2f4f0b4f8ad1a9b4d3d1ea2aa9a3
  name: web
  namespace: kube-system
spec:
  containers:
  - image: example.com/web:1
    name: web
`
	m := mustParse(t, written)
	const content = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n  namespace: kube-system\nspec:\n  containers:\n  - image: example.com/web:1\n    name: web\n"
	if string(m.Content()) != content || m.Digest != mustParse(t, content).Digest {
		t.Errorf("digest %s of\n%s", m.Digest, m.Content())
	}
	if want := (Stamp{Digest: "6d2f4f0b4f8ad1a9b4d3d1ea2aa9a3ca0a3d2f4f0b4f8ad1a9b4d3d1ea2aa9a3", Attempt: 7}); m.Stamp != want {
		t.Errorf("stamp %+v, want %+v", m.Stamp, want)
	}
	m.Digest = m.Stamp.Digest
	if string(m.Bytes(7)) != written {
		t.Errorf("written anew it is\n%s", m.Bytes(7))
	}
}

func TestWhatAnAnnotatedThingIsStampedWith(t *testing.T) {
	annotations := map[string]string{DigestAnnotation: "d", AttemptAnnotation: "3"}
	if !(Stamp{"d", 3, "u"}).IsOn(annotations) || !(Stamp{"d", 3, ""}).IsOn(annotations) || !(Stamp{}).IsOn(nil) {
		t.Error("a stamp is not found")
	}
	if (Stamp{"d", 2, ""}).IsOn(annotations) || (Stamp{"e", 3, ""}).IsOn(annotations) || (Stamp{}).IsOn(annotations) {
		t.Error("another stamp is found")
	}
}
