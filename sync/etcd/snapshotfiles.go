package etcd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// A snapshot's file is PODFILE-TIME-MEMBER.db, where PODFILE is the Pod's file without .yaml. So names sort by time, and a node with
// two members keeps those of each.
const stamp = "20060102T150405Z"

var (
	named  = regexp.MustCompile(`^(.+)-([0-9]{8}T[0-9]{6}Z)-[A-Za-z0-9._-]*\.db$`)
	unfit  = regexp.MustCompile(`[^A-Za-z0-9._-]`)
	longer = 64 // bytes of a member's name that go into a file's name
)

func snapshotName(pod *corev1.Pod, member string, at time.Time) string {
	member = unfit.ReplaceAllString(member, "_")
	return fmt.Sprintf("%s-%s-%s.db", podFile(pod), at.UTC().Format(stamp), member[:min(len(member), longer)])
}

// podFile is the Pod's file, as perch names it, without its ending.
func podFile(pod *corev1.Pod) string {
	return strings.TrimSuffix(render.FileName(cmp.Or(pod.Namespace, "kube-system"), pod.Name), ".yaml")
}

// prepareFolder makes the folder, and removes what an interrupted snapshot left there. What lies in it is every secret of a cluster.
func (e *Etcd) prepareFolder() error {
	if err := os.MkdirAll(e.config.Dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(e.config.Dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(e.config.Dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name, hidden := strings.CutPrefix(entry.Name(), ".")
		if !hidden || !named.MatchString(name) || !entry.Type().IsRegular() {
			continue
		}
		if err := durable.Remove(filepath.Join(e.config.Dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Saved is when the data of a Pod's member were kept last; zero: never.
func (e *Etcd) Saved(pod *corev1.Pod) (last time.Time) {
	kept, _ := e.kept(pod)
	if len(kept) > 0 {
		last, _ = time.Parse(stamp, named.FindStringSubmatch(kept[len(kept)-1])[2])
	}
	return last
}

// kept are the names of a Pod's snapshots, the oldest first.
func (e *Etcd) kept(pod *corev1.Pod) (names []string, err error) {
	entries, err := os.ReadDir(e.config.Dir) // which sorts them
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if of := named.FindStringSubmatch(entry.Name()); of != nil && of[1] == podFile(pod) && entry.Type().IsRegular() {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

// retain removes all but the newest snapshots of a Pod, and never the one that was just made, whatever the clock says.
func (e *Etcd) retain(pod *corev1.Pod, made string) error {
	kept, err := e.kept(pod)
	if err != nil {
		return err
	}
	older := slices.DeleteFunc(kept, func(name string) bool { return name == made })
	for _, name := range older[:max(0, len(older)-(e.config.Keep-1))] {
		if err := durable.Remove(filepath.Join(e.config.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// page divides the size of any database, so the remainder of a file is the hash that etcd appends to a snapshot.
const page = 512

// verify reads a snapshot anew and compares it with the hash at its end, as etcdutl does before it restores one. It also wants it to be a
// database of etcd (bbolt's meta page: a header of 16 bytes, then the magic number).
func verify(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // opened for reading: nothing is lost
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := info.Size() - sha256.Size
	if size <= 0 || size%page != 0 {
		return fmt.Errorf("the snapshot is not whole: it has %d bytes, which is no database and a hash", info.Size())
	}
	hash := sha256.New()
	if _, err := io.CopyN(hash, file, size); err != nil {
		return err
	}
	end, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	if !bytes.Equal(end, hash.Sum(nil)) {
		return errors.New("the snapshot is not what etcd has sent: its hash is another one")
	}
	var magic [4]byte
	if _, err := file.ReadAt(magic[:], 16); err != nil || binary.NativeEndian.Uint32(magic[:]) != 0xED0CDAED {
		return errors.Join(errors.New("the snapshot is no database of etcd"), err)
	}
	return nil
}
