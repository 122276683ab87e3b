// Package keysurvey searches etcd for the objects that need an encryption key which a new API server lacks.
package keysurvey

import (
	"context"
	"errors"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// Advice tells users what to do about an object that needs a dropped key.
const Advice = "keep the key, or rewrite the objects with the command that `perch encryption enable` prints"

// ErrDisconnected is the error of a survey on a node where perch must not connect to etcd.
var ErrDisconnected = errors.New("etcd.mode is none in the agent configuration")

// Reader reads the keys and values of an etcd cluster; see etcd.Client.
type Reader interface {
	VisitStorage(ctx context.Context, s etcd.Storage, dir, after string, visit func(key string, value []byte)) error
}

// Disconnected is the Reader of a node on which perch does not connect to etcd.
type Disconnected struct{}

// VisitStorage implements Reader.
func (Disconnected) VisitStorage(context.Context, etcd.Storage, string, string, func(string, []byte)) error {
	return ErrDisconnected
}

// Search is a survey that can be interrupted and continued.
type Search struct {
	*keyring.Survey
	prefix      string
	directories []directory
	// remaining lists the directories that have not been read to their end, and lastKey is the position in the first one.
	remaining []directory
	lastKey   string
}

type directory struct {
	storage etcd.Storage
	path    string
}

// New returns the search that must precede the replacement of an API server, or nil if the next one lacks none of its keys.
// installed holds all manifests of the node.
func New(volumeDir *volumes.Dir, installed render.Manifests, current, next render.Manifest) *Search {
	survey := keyring.NewSurvey(volumeDir.ReadKeyring(current), volumeDir.ReadKeyring(next))
	return newSearch(survey, volumeDir, installed, current)
}

// NewForUndo is like New for the replacement of an API server that has failed. It reaches etcd as the next API server does,
// because the addresses and certificates of the failed one may be the cause.
func NewForUndo(volumeDir *volumes.Dir, installed render.Manifests, failed, next render.Manifest) *Search {
	survey := keyring.NewSurvey(volumeDir.ReadKeyring(failed), volumeDir.ReadKeyring(next))
	return newSearch(survey, volumeDir, installed, next)
}

// newSearch returns a search of the storage that the API server in client uses, or nil if there is no survey.
func newSearch(survey *keyring.Survey, volumeDir *volumes.Dir, installed render.Manifests, client render.Manifest) *Search {
	if survey == nil {
		return nil
	}
	server, _ := controlplane.Find(client.Pod, controlplane.APIServer)
	s := &Search{Survey: survey, prefix: temppod.EtcdPrefix(server)}
	readFile := func(file string) ([]byte, error) { return volumeDir.ReadMountedFile(client, server.Container, file) }
	for _, storage := range etcd.ListStorage(installed.ListPods(), server, readFile) {
		for _, dir := range survey.Directories() {
			s.directories = append(s.directories, directory{storage: storage, path: s.prefix + dir})
		}
	}
	s.remaining = s.directories
	return s
}

// Restart forgets the objects that have been read, so that Continue starts at the beginning.
func (s *Search) Restart() {
	s.Reset()
	s.remaining = s.directories
	s.lastKey = ""
}

// Continue reads etcd from where the last call has ended, and returns nil once it has read everything. It calls onProgress for
// each object. Only a single request can time out, so a large database merely takes longer.
func (s *Search) Continue(ctx context.Context, reader Reader, onProgress func()) error {
	for len(s.remaining) > 0 {
		next := s.remaining[0]
		err := reader.VisitStorage(ctx, next.storage, next.path, s.lastKey, func(key string, value []byte) {
			s.lastKey = key
			s.Add(strings.TrimPrefix(key, s.prefix), value)
			onProgress()
		})
		if err != nil {
			return err
		}
		s.remaining = s.remaining[1:]
		s.lastKey = ""
	}
	return nil
}
