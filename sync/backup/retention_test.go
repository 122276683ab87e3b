package backup

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/perch-gitops/perch/sync/state"
)

func keepCount(count int) Retention { return Retention{Count: &count} }

func keepHours(hours time.Duration) Retention { return Retention{Age: Duration{hours * time.Hour}} }

// useGit gives the node one destination from Git, and useOwnFile one from its own file.
func (n *node) useGit(url string, retention Retention) {
	n.Config.Destinations = []Destination{newGitDestination(n.t, url, retention)}
}

func (n *node) useOwnFile(url string, retention Retention) {
	n.useGit(url, retention)
	n.Config.Destinations[0].IsFromGit = false
}

// dropNewLedgerFields rewrites the ledger as release 0.11.0 does.
func (n *node) dropNewLedgerFields() {
	ledger, err := state.ReadBackupLedger(n.StateDir)
	check(n.t, err)
	ledger.Recipients = ""
	for _, place := range ledger.Places {
		*place = state.BackupPlace{Files: place.Files, InheritedBefore: place.InheritedBefore, Failed: place.Failed}
	}
	check(n.t, state.SaveBackupLedger(n.StateDir, ledger))
}

func TestManager_KeepsWhatAnEarlierRetentionKeeps(t *testing.T) {
	respell := func(url string) string { return strings.Replace(url, "127.0.0.1", "localhost", 1) + "/" }
	// Each case starts with the copies 1 to 3 under a count of 3 from Git, and ends with two more backups.
	for name, test := range map[string]struct {
		change func(n *node, url string)
		want   []int
	}{
		"Git cannot shorten it": {func(n *node, url string) { n.useGit(url, keepCount(1)) }, []int{3, 4, 5}},
		"Git can lengthen it":   {func(n *node, url string) { n.useGit(url, keepCount(4)) }, []int{2, 3, 4, 5}},
		"an age from Git counts beside the count": {func(n *node, url string) {
			n.useGit(url, keepHours(3))
		}, []int{2, 3, 4, 5}},
		"no limit is the longest": {func(n *node, url string) {
			n.useGit(url, keepCount(0))
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{1, 2, 3, 4, 5, 6}},
		"the inherited retention is remembered": {func(n *node, url string) {
			n.Config.Retention = keepCount(5)
			n.useGit(url, Retention{})
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{2, 3, 4, 5, 6}},
		"Git cannot shorten it by inheritance": {func(n *node, url string) {
			n.Config.Retention = keepCount(1)
			n.useGit(url, Retention{})
		}, []int{3, 4, 5}},
		"it outlasts the removal of the destination": {func(n *node, url string) {
			n.Config.Destinations = nil
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{3, 5, 6}},
		"that of the node's own file is remembered": {func(n *node, url string) {
			n.useOwnFile(url, keepCount(5))
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{2, 3, 4, 5, 6}},
		"the node's own file shortens it for good": {func(n *node, url string) {
			n.useOwnFile(url, keepCount(1))
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{6}},
		"another spelling of the URL inherits it, and leaves the earlier copies": {func(n *node, url string) {
			n.useGit(respell(url), keepCount(1))
			n.takeMany(2)
		}, []int{1, 2, 3, 5, 6, 7}},
		"another spelling cannot prune beside the node's own file": {func(n *node, url string) {
			n.useOwnFile(url, keepCount(3))
			n.Config.Destinations = append(n.Config.Destinations, newGitDestination(n.t, respell(url), keepCount(1)))
		}, []int{3, 4, 5}},
		"a prefix around it does not prune it": {func(n *node, url string) {
			n.useGit(strings.TrimSuffix(url, "/prod"), keepCount(1))
		}, []int{1, 2, 3}},
		"a reinstalled machine leaves what it finds": {func(n *node, url string) {
			check(n.t, os.RemoveAll(n.StateDir))
			n.useGit(url, keepCount(1))
		}, []int{1, 2, 3, 5}},
		"a lost ledger leaves the earlier copies": {func(n *node, url string) {
			check(n.t, os.Remove(filepath.Join(n.StateDir, "backup-ledger.json")))
			n.useGit(url, keepCount(1))
		}, []int{1, 2, 3, 5}},
		"the copies from before a downgrade stay": {func(n *node, url string) {
			n.dropNewLedgerFields()
			n.useGit(url, keepCount(1))
		}, []int{1, 2, 3, 5}},
		"the node's own file prunes those": {func(n *node, url string) {
			n.dropNewLedgerFields()
			n.take()
			n.useOwnFile(url, keepCount(2))
			n.take()
			n.useGit(url, keepCount(1))
		}, []int{6, 7}},
		"an agent remembers its own file as soon as it starts": {func(n *node, url string) {
			n.dropNewLedgerFields()
			n.useOwnFile(url, keepCount(3))
			(&Scheduler{Manager: n.Manager}).refreshRecord(n.t.Context())
			n.useGit(url, keepCount(1))
		}, []int{3, 4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, server := newNode(t), newS3Server(t)
			n.useGit(server.URL+"/bucket/prod", keepCount(3))
			n.takeMany(3)
			test.change(n, server.URL+"/bucket/prod")
			n.takeMany(2)
			server.wantHours("bucket/prod", test.want...)
		})
	}
}

func TestManager_GivesAnotherPrefixItsOwnRetention(t *testing.T) {
	n, server := newNode(t), newS3Server(t)
	n.useGit(server.URL+"/bucket/prod", keepCount(3))
	n.Config.Destinations = append(n.Config.Destinations, newGitDestination(t, server.URL+"/bucket/prod/latest", keepCount(1)))
	n.takeMany(3)
	server.wantHours("bucket/prod", 1, 2, 3)
	server.wantHours("bucket/prod/latest", 3)
}

func TestManager_CopiesButDoesNotPruneWithADamagedLedger(t *testing.T) {
	n, server := newNode(t), newS3Server(t)
	n.useGit(server.URL+"/bucket", keepCount(3))
	n.takeMany(2)
	writeFile(t, filepath.Join(n.StateDir, "backup-ledger.json"), "{")
	n.useGit(server.URL+"/bucket", keepCount(1))
	if _, err := n.Take(t.Context()); err == nil {
		t.Error("Take() has not reported the ledger")
	}
	if _, err := n.Copy(t.Context(), n.Config.Destinations); err == nil {
		t.Error("Copy() has not reported the ledger")
	}
	server.wantHours("bucket", 1, 2, 3)
}

func TestManager_DoesNotReplaceACopyForNewRecipientsFromGit(t *testing.T) {
	// Each case makes the node forget that the store has the newest backup, and returns the URL of the same files.
	for name, forget := range map[string]func(n *node, url string) string{
		"the destination is added again": func(n *node, url string) string {
			n.useGit(url+"/other", Retention{})
			n.copyNewest()
			n.useGit(url, Retention{})
			return url
		},
		"its URL has another spelling": func(n *node, url string) string {
			url = strings.NewReplacer("127.0.0.1", "localhost", "localhost", "127.0.0.1").Replace(url)
			n.useGit(url, Retention{})
			return url
		},
		"the node's own destination has lost a response": func(n *node, url string) string {
			n.useOwnFile(url, Retention{})
			n.editRecord(func(record *state.Backups) { record.Destinations = nil })
			return url
		},
		"an earlier release has written the copy": func(n *node, url string) string {
			n.dropNewLedgerFields()
			n.editRecord(func(record *state.Backups) { record.Destinations = nil })
			return url
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, server := newNode(t), newS3Server(t)
			server.isWriteOnly = true
			url := server.URL + "/bucket/prod"
			n.useGit(url, Retention{})
			n.takeMany(2)
			for range 2 { // The second recipient must not replace the copy of the first one either.
				before := server.readObjects()
				n.changeRecipient()
				url = forget(n, url)
				location := n.copyNewest()

				after := server.readObjects()
				for path, data := range before {
					if !bytes.Equal(after[path], data) {
						t.Errorf("%s was replaced", path)
					}
				}
				_, err := age.Decrypt(bytes.NewReader(after["bucket/prod"+strings.TrimPrefix(location, url)]), n.identity)
				check(t, err)
				if again := n.copyNewest(); again != location || !maps.EqualFunc(after, server.readObjects(), bytes.Equal) {
					t.Errorf("the backup was copied again, to %s", again)
				}
				if due := (&Scheduler{Manager: n.Manager}).findDueTargets(*n.Record()); len(due) > 0 {
					t.Error("the copy is still due")
				}
			}
		})
	}
}

func TestManager_GivesACopyTheNameOfItsBackup(t *testing.T) {
	n, server := newNode(t), newS3Server(t)
	n.take()
	first := n.Config.Recipients
	n.changeRecipient()
	n.useGit(server.URL+"/bucket/a", Retention{})
	n.copyNewest()

	n.Config.Recipients = first
	n.useGit(server.URL+"/bucket/b", Retention{})
	if location := n.copyNewest(); filepath.Base(location) != n.Record().Local.Last.Name+".age" {
		t.Errorf("the copy for the first recipients is %s", location)
	}
	n.changeRecipient()
	if name := filepath.Base(n.take()); server.readObjects()["bucket/b/"+name+".age"] == nil {
		t.Errorf("the copy of the next backup is not named after %s", name)
	}
}

func TestManager_OpensACopyForOtherRecipientsByTheNameOfItsBackup(t *testing.T) {
	n := newNode(t)
	local := n.take()
	n.changeRecipient()
	n.Config.Destinations = []Destination{{Directory: t.TempDir()}}
	if location := n.copyNewest(); filepath.Base(location) == filepath.Base(local)+".age" {
		t.Fatalf("the copy %s has the plain name", location)
	}
	check(t, os.Remove(local))
	_, err := n.ReadContents(t.Context(), filepath.Base(local), []age.Identity{n.identity})
	check(t, err)
}

func TestManager_CountsTheCopiesOfABackupOnce(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 3)
	n.takeMany(3)
	var location string
	for range 2 {
		n.changeRecipient()
		n.editRecord(func(record *state.Backups) { record.Destinations = nil })
		location = n.copyNewest()
	}
	wantHours(t, share, 1, 2, 3, 3, 3)
	_, err := n.ReadContents(t.Context(), filepath.Base(location), []age.Identity{n.identity})
	check(t, err)

	n.editRecord(func(record *state.Backups) { record.Proven = []state.Drill{{Backup: record.Local.Last.Name}} })
	n.takeMany(3)
	wantHours(t, share, 3, 3, 3, 4, 5, 6)
	n.editRecord(func(record *state.Backups) { record.Proven = nil })
	n.take()
	wantHours(t, share, 5, 6, 7)
}

// copyNewest copies the newest backup to the node's only destination, and returns the location of the copy.
func (n *node) copyNewest() string {
	n.t.Helper()
	locations, err := n.Copy(n.t.Context(), n.Config.Destinations)
	check(n.t, err)
	return locations[0]
}

func (n *node) changeRecipient() {
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	check(n.t, err)
	n.identity = identity
	n.Config.Recipients = []string{identity.Recipient().String()}
}
