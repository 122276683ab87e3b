package etcd

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOnlyAWholeSnapshotIsVerified(t *testing.T) {
	data := make([]byte, 2*4096)
	binary.NativeEndian.PutUint32(data[16:], 0xED0CDAED)
	sum := func(data []byte) []byte { hash := sha256.Sum256(data); return append(slices.Clone(data), hash[:]...) }
	flipped := sum(data)
	flipped[5000] ^= 1
	for name, tt := range map[string]struct {
		file  []byte
		fails string
	}{
		"whole":                         {sum(data), ""},
		"a flipped bit":                 {flipped, "hash mismatch"},
		"without its hash":              {data, "is incomplete"},
		"cut":                           {sum(data)[:4096], "is incomplete"},
		"cut so that its size is right": {sum(data)[:4096+32], "hash mismatch"},
		"only a hash":                   {sum(nil), "is incomplete"},
		"empty":                         {nil, "is incomplete"},
		"something else with a hash":    {sum(make([]byte, 4096)), "not an etcd database"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "x.db")
			if err := os.WriteFile(path, tt.file, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := VerifySnapshot(path)
			if (err != nil) != (tt.fails != "") || err != nil && !strings.Contains(err.Error(), tt.fails) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestASnapshotIsNamedByItsPodTimeAndMember(t *testing.T) {
	at := time.Date(2026, 3, 4, 5, 6, 7, 8, time.FixedZone("", 3600))
	for want, tt := range map[string]struct{ namespace, pod, member string }{
		"etcd-20260304T040607Z-cp-1.db":                            {"kube-system", "etcd", "cp-1"},
		"db_etcd-20260304T040607Z-.db":                             {"db", "etcd", ""},
		"etcd-20260304T040607Z-.._.._etc_a.db":                     {"kube-system", "etcd", "../../etc/a"},
		"etcd-20260304T040607Z-" + strings.Repeat("x", 64) + ".db": {"kube-system", "etcd", strings.Repeat("x", 500)},
	} {
		got := snapshotName(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: tt.namespace, Name: tt.pod}}, tt.member, at)
		if got != want || !snapshotNamePattern.MatchString(got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTheSnapshotThatWasJustMadeStays(t *testing.T) {
	e := New(Config{Dir: t.TempDir(), MaxSnapshots: 1})
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "etcd"}}
	const made, newer, other, foreign = "etcd-20200101T000000Z-a.db", "etcd-20300101T000000Z-a.db", "etcd-b-20200101T000000Z-a.db", "etcd-20200101.db"
	for _, name := range []string{made, newer, other, foreign} {
		if err := os.WriteFile(filepath.Join(e.config.Dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.pruneSnapshots(pod, made); err != nil {
		t.Fatal(err)
	}
	var left []string
	entries, err := os.ReadDir(e.config.Dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		left = append(left, entry.Name())
	}
	if want := slices.Sorted(slices.Values([]string{made, other, foreign})); !slices.Equal(left, want) {
		t.Errorf("left are %v, want %v", left, want)
	}
}
