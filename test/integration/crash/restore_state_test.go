//go:build crash

package crash

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// filesPerMember counts the database and the two segments of the write-ahead log that testdata/restorer gives a member.
const filesPerMember = 3

// memberContent is the description that each of those files contains.
type memberContent struct {
	Objects                  string
	Cluster                  uint64
	Revision, FrozenRevision int64
}

var memberContentPattern = regexp.MustCompile(`\{"Objects".*?\}`)

// restoreState is what a node has on its disk, read without perch.
type restoreState struct {
	// manifests lists the files that the kubelet reads.
	manifests []string
	// inPlace is the data that etcd would open. It is nil unless that is complete and of one cluster.
	inPlace *memberContent
	// fileCounts holds the number of intact files of each cluster, wherever they are.
	fileCounts map[uint64]int
	journal    struct{ ID, Phase, Command string }
	isHeld     bool
}

func readRestoreState(r *rig) (restoreState, error) {
	s := restoreState{fileCounts: map[uint64]int{}}
	var inPlace []memberContent
	err := fs.WalkDir(os.DirFS(r.node()), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") {
			return err
		}
		data, err := os.ReadFile(filepath.Join(r.node(), path))
		var content memberContent
		isMemberFile := entry.Name() == "db" || filepath.Ext(path) == ".wal"
		switch dir := filepath.Dir(path); {
		case dir == "manifests":
			s.manifests = append(s.manifests, entry.Name())
		case path == "state/restore.json":
			return errors.Join(err, json.Unmarshal(data, &s.journal))
		case path == "state/holds.json":
			s.isHeld = strings.Contains(string(data), "restore")
		case isMemberFile && json.Unmarshal(memberContentPattern.Find(data), &content) == nil:
			s.fileCounts[content.Cluster]++
			if dir == "etcd/wal" || strings.HasPrefix(dir, "etcd/data/member/") {
				inPlace = append(inPlace, content) // The database sorts first.
			}
		}
		return err
	})
	isForeign := func(c memberContent) bool { return c.Cluster != inPlace[0].Cluster }
	if len(inPlace) == filesPerMember && !slices.ContainsFunc(inPlace, isForeign) {
		s.inPlace = &inPlace[0]
	}
	return s, err
}
