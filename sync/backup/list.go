package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/state"
)

// NoDestinationAdvice leads to a backup that is not on this node. A new machine has no settings from Git until it runs a commit,
// which takes the restored cluster.
const NoDestinationAdvice = "this node has no backup.destinations, and a new machine does not have those of the fleet file yet; " +
	"copy the file here from its store, and pass its path, as \"Get a backup to a new machine\" in docs/disaster.md describes"

// Entry is a backup in the state directory or in a destination. It is a part of `perch etcd backups -o json`.
type Entry struct {
	Name string `json:"name"`
	// Location is the directory or the URL that holds the file.
	Location  string    `json:"location"`
	Node      string    `json:"node"`
	Cluster   string    `json:"cluster"`
	Time      time.Time `json:"time"`
	SizeBytes int64     `json:"sizeBytes"`
	// IsProven is true if this backup, or another copy of it, has passed a drill on this node, and this file has not failed.
	IsProven bool `json:"proven"`
	// HasFailed is true if this file has failed its last drill, or differs in size from what this node has written.
	HasFailed bool `json:"failed,omitempty"`
	// IsKept is true if retention spares this backup, because etcd has lost its data since.
	IsKept bool `json:"kept,omitempty"`

	id archive.Name
	// isForeign is true unless this machine has written the file.
	isForeign bool
}

// List returns the backups of all nodes in the state directory and in the destinations, newest first. If a place cannot be
// listed, it returns the other backups together with the error.
func (m *Manager) List(ctx context.Context) ([]Entry, error) {
	all := []Entry{}
	proven := m.readRecord().Proven
	ledger, err := state.ReadBackupLedger(m.StateDir)
	errs := []error{err}
	stores := m.listStores()
	lists := make([][]Entry, len(stores))
	listErrs := make([]error, len(stores))
	var listers sync.WaitGroup
	for i, s := range stores {
		listers.Go(func() { lists[i], listErrs[i] = listStore(ctx, s) })
	}
	listers.Wait()
	for i, s := range stores {
		entries := lists[i]
		hasNoLocalBackups := s.String() == m.Dir() && errors.Is(listErrs[i], fs.ErrNotExist)
		if listErrs[i] != nil && !hasNoLocalBackups {
			errs = append(errs, fmt.Errorf("list %s: %w", s, listErrs[i]))
		}
		m.annotate(entries, ledger, proven)
		all = append(all, entries...)
	}
	sortNewestFirst(all)
	return all, errors.Join(errs...)
}

func (m *Manager) listStores() []store.Store {
	stores := []store.Store{m.localStore()}
	for _, destination := range m.config().Destinations {
		stores = append(stores, destination.open(m.Space))
	}
	return stores
}

// listStore returns the backups in a store, newest first. It ignores other files.
func listStore(ctx context.Context, s store.Store) (entries []Entry, err error) {
	files, err := s.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if id, isBackup := archive.ParseName(file.Name); isBackup {
			entries = append(entries, Entry{Name: file.Name, Location: s.String(), Node: id.Node, Cluster: id.Cluster, Time: id.Time, SizeBytes: file.SizeBytes, id: id})
		}
	}
	sortNewestFirst(entries)
	return entries, nil
}

func sortNewestFirst(entries []Entry) {
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.Node, b.Node)) })
}

// open opens a backup by its path, by its URL in a destination, or by its name in the state directory or a destination. It
// returns where it is.
func (m *Manager) open(ctx context.Context, reference string) (content io.ReadCloser, location string, err error) {
	if strings.Contains(reference, "://") {
		content, err := m.openURL(ctx, reference)
		return content, reference, err
	}
	info, err := store.Stat(ctx, reference)
	id, isName := archive.ParseName(reference)
	switch {
	case err == nil && info.IsDir():
		return nil, reference, errors.New("it is a directory; pass a backup in it, or the file member/snap/db of etcd's data")
	case err == nil:
		content, err = store.OpenFile(ctx, reference)
		return content, reference, err
	case !isName || !errors.Is(err, fs.ErrNotExist):
		return nil, reference, err
	}
	problems := []string{}
	for _, s := range m.listStores() {
		name := reference
		if s.String() != m.Dir() { // A name may be given without the extension of its copies.
			name = strings.TrimSuffix(name, archive.EncryptedExtension) + archive.EncryptedExtension
		}
		content, err := s.Open(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			entries, _ := listStore(ctx, s) // The backup is then reported as not found.
			if i := slices.IndexFunc(entries, func(e Entry) bool { return e.id.Variant != "" && e.id.Original() == id }); i >= 0 {
				name = entries[i].Name
				content, err = s.Open(ctx, name)
			}
		}
		if err == nil {
			return content, s.String() + "/" + name, nil
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.New("not found")
		}
		problems = append(problems, fmt.Sprintf("%s: %v", s, err))
	}
	advice := "see `perch etcd backups`"
	if len(m.config().Destinations) == 0 {
		advice = NoDestinationAdvice
	}
	return nil, "", fmt.Errorf("cannot open %s (%s); %s", reference, strings.Join(problems, "; "), advice)
}

// openURL uses only the configured buckets, so that their credentials go nowhere else.
func (m *Manager) openURL(ctx context.Context, url string) (io.ReadCloser, error) {
	for _, destination := range m.config().Destinations {
		if name, isInStore := strings.CutPrefix(url, destination.String()+"/"); isInStore && destination.S3 != nil {
			return destination.S3.Open(ctx, name)
		}
	}
	if len(m.config().Destinations) == 0 {
		return nil, errors.New(NoDestinationAdvice)
	}
	return nil, errors.New("it is in none of backup.destinations; add its bucket there, or download the file")
}
