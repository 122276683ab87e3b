package backup

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

// loadLedger reads the ledger, and completes it with what a release without one has left, and with the configured retentions.
func (o *operation) loadLedger(ctx context.Context) {
	m := o.manager
	if o.ledger, o.ledgerErr = state.ReadBackupLedger(m.StateDir); o.ledgerErr != nil {
		return
	}
	if machine := m.hashMachineID(); o.ledger.Machine != machine {
		o.ledger.Machine = machine
		o.ledger.Places = nil
	}
	local, _ := listStore(ctx, m.localStore()) // Pruning reports the error.
	if o.ledger.Last == nil {
		o.ledger.Last = m.readPosition(ctx, local)
	}
	c := m.config()
	for _, destination := range c.Destinations {
		name := destination.String()
		if last := o.record.Destinations[name].Last; last != nil && last.Revision == 0 && o.ledger.Places[name] == nil {
			o.inheritCopies(o.ledger.Place(name), *last, local)
		}
		rememberRetention(&o.ledger, destination, c.resolveRetention(destination))
	}
}

// hashMachineID hides the ID, which is confidential (machine-id(5)).
func (m *Manager) hashMachineID() string { return hashBytes([]byte("perch backups " + m.MachineID)) }

func (o *operation) saveLedger() error {
	if o.ledgerErr != nil {
		return o.ledgerErr
	}
	return state.SaveBackupLedger(o.manager.StateDir, o.ledger)
}

// readPosition returns the position of the newest local backup that can be read, or nil.
func (m *Manager) readPosition(ctx context.Context, local []Entry) *state.EtcdPosition {
	for _, entry := range local {
		if entry.Node != m.Node {
			continue
		}
		if contents, err := m.ReadContents(ctx, filepath.Join(m.Dir(), entry.Name), nil); err == nil {
			return newPosition(contents.Description)
		}
	}
	return nil
}

func newPosition(d archive.Description) *state.EtcdPosition {
	position := state.DataPosition{ClusterID: d.Etcd.ClusterID, Revision: d.Etcd.Revision}
	return &state.EtcdPosition{Backup: d.Name().String(), DataPosition: position}
}

// inheritCopies works out which copies this machine wrote before it kept a ledger. Each had a local original. Those that
// remain are a complete list back to the oldest of them, and all earlier copies are taken for this machine's if it has pruned
// local backups at all.
func (o *operation) inheritCopies(place *state.BackupPlace, last state.StoredBackup, local []Entry) {
	current, _ := archive.ParseName(last.Name) // perch has chosen the name.
	local = slices.DeleteFunc(slices.Clone(local), func(entry Entry) bool { return !entry.id.HasSameOrigin(current) })
	for _, entry := range local {
		place.Add(entry.id.String(), 0)
	}
	place.Add(last.Name, last.SizeBytes)
	retention := o.manager.config().Retention
	if retention.Age.Duration == 0 {
		count := cmp.Or(retention.maxCount(), defaultKeep) // Those releases read a count of zero as the default.
		if len(local) < count {
			return
		}
		local = local[:count]
	} else if len(local) > 1 && isProven(local[len(local)-1].id, o.record.Proven) {
		local = local[:len(local)-1] // The newest proven backup outlasts those that follow it.
	}
	place.InheritedBefore = last.Time
	if len(local) > 0 && local[len(local)-1].Time.Before(last.Time) {
		place.InheritedBefore = local[len(local)-1].Time
	}
}

// recordBackup adds a new local backup to the ledger, and notices whether etcd has lost its data since the last one.
func (o *operation) recordBackup(ctx context.Context, description archive.Description, stored state.StoredBackup) error {
	last, next := o.ledger.Last, newPosition(description)
	var reason string
	switch {
	case last == nil:
	case etcd.WasRestored(o.manager.StateDir, last.DataPosition, next.DataPosition):
		for i := range o.ledger.Resets {
			o.ledger.Resets[i].IsRestored = true
		}
	default:
		reason = etcd.DescribeLoss(last.DataPosition, next.DataPosition)
	}
	o.record.Reset = o.findOpenReset(ctx)
	if reason != "" {
		reset := state.DataReset{Backup: last.Backup, Reason: reason}
		if count := len(o.record.Proven); count > 0 {
			reset.Proven = o.record.Proven[count-1].Backup
		}
		o.ledger.Resets = append(o.ledger.Resets, reset)
		o.record.Reset = &reset
	}
	o.ledger.Last = next
	o.ledger.Recipients = o.manager.config().hashRecipients()
	o.ledger.Place(o.manager.Dir()).Add(stored.Name, stored.SizeBytes)
	if err := o.saveLedger(); err != nil {
		return fmt.Errorf("the backup was stored, but older ones were not removed: %w", err)
	}
	return nil
}

// nameCopy returns the name for a copy of the newest backup that is encrypted with c. Only one set of recipients gets the name of
// the backup, so that new recipients never replace a copy, and Git cannot make one unreadable. Nothing else can ensure that: the
// credentials may not permit a list, a store may ignore a conditional write, and any URL may lead to the same files.
func (o *operation) nameCopy(c Config) string {
	hash := c.hashRecipients()
	if o.ledger.Recipients == (Config{}).hashRecipients() { // The backup was taken without recipients, so it has no copy yet.
		o.ledger.Recipients = hash
	}
	if o.ledger.Recipients == hash {
		return o.record.Local.Last.Name
	}
	name, _ := archive.ParseName(o.record.Local.Last.Name) // perch has chosen the name.
	return name.ForRecipients(hash).String()
}

// findOpenReset returns the newest reset that no operator has dealt with, or nil.
func (o *operation) findOpenReset(ctx context.Context) *state.DataReset {
	local, _ := listStore(ctx, o.manager.localStore()) // Pruning reports the error.
	for _, reset := range slices.Backward(o.ledger.Resets) {
		if !reset.IsRestored && slices.ContainsFunc(local, func(entry Entry) bool { return isBefore(entry, reset) }) {
			return &reset
		}
	}
	return nil
}

// isBefore reports whether a backup of the same node and cluster was taken before a reset.
func isBefore(entry Entry, reset state.DataReset) bool {
	last, _ := archive.ParseName(reset.Backup) // perch has chosen the name.
	return entry.id.HasSameOrigin(last) && !entry.Time.After(last.Time)
}

// annotate adds what this node knows to the entries of one place, which are sorted with the newest first.
func (m *Manager) annotate(entries []Entry, ledger state.BackupLedger, proven []state.Drill) {
	for i := range entries {
		entry := &entries[i]
		place := ledger.Place(entry.Location)
		size, isListed := place.Files[entry.id.String()]
		// A file of another size is damaged, or another machine has replaced it.
		hasChanged := size != 0 && size != entry.SizeBytes
		isOwn := isListed || entry.Location == m.Dir() || entry.Time.Before(place.InheritedBefore)
		entry.isForeign = !isOwn || hasChanged
		entry.HasFailed = hasChanged || slices.Contains(place.Failed, entry.id.String())
		entry.IsProven = !entry.HasFailed && isProven(entry.id, proven)
	}
	for _, reset := range ledger.Resets {
		usable := backupSet{}
		for i, entry := range entries {
			if !isBefore(entry, reset) || entry.isForeign {
				continue
			}
			entries[i].IsKept = entry.IsKept || usable.countOthers(entry) < minKeep || entry.id.Original().String() == reset.Proven
			if !entry.HasFailed {
				usable.add(entry)
			}
		}
	}
}

func isProven(name archive.Name, proven []state.Drill) bool {
	return slices.ContainsFunc(proven, func(drill state.Drill) bool { return drill.Backup == name.Original().String() })
}
