package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/drill"
	"github.com/perch-gitops/perch/sync/backup/store"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

// maxProven is the number of passed drills to remember. A destination that was unreachable may lack the newest of them.
const maxProven = 32

// DrillResult is the output of `perch etcd verify -o json`.
type DrillResult struct {
	// Backup is the path or the URL of the file.
	Backup  string          `json:"backup"`
	Verdict temppod.Verdict `json:"verdict"`
	// Message explains the verdict. It contains no secrets.
	Message string `json:"message"`
	// Output is a program's error message if it may contain secrets. Only root on this node may see it.
	Output string `json:"output,omitempty"`
	// Caveat is set if the file is less reliable than a snapshot.
	Caveat string `json:"caveat,omitempty"`
	// Description is nil for a plain snapshot, and for a file that cannot be read.
	Description *archive.Description `json:"description,omitempty"`

	lacksOnlyServer bool
}

// Verify runs a restore drill on a backup or a plain snapshot. The reference is a path, a URL, a name, or empty for the newest
// local backup. It returns an error if the file cannot be opened or decrypted, or if the drill was called off.
func (m *Manager) Verify(ctx context.Context, reference string, identities []age.Identity) (DrillResult, error) {
	o, err := m.lock(ctx)
	if err != nil {
		return DrillResult{}, err
	}
	defer o.end()
	var newest string
	if last := o.record.Local.Last; last != nil {
		newest = filepath.Join(m.Dir(), last.Name)
	}
	if reference = cmp.Or(reference, newest); reference == "" {
		return DrillResult{}, errors.New("this node has no backup yet; run `perch etcd backup`")
	}
	isNewest := reference == newest || reference == filepath.Base(newest)
	if isNewest {
		reference = newest
		o.record.Running = &state.BackupStep{Drill: filepath.Base(newest)}
		o.save()
	}
	ctx, stop := m.cancelOnChange(ctx)
	defer stop()
	unpacked, err := m.Unpack(ctx, reference, identities, o.workDir)
	result := DrillResult{Backup: unpacked.Location}
	switch {
	case err == nil:
		result = m.drill(ctx, unpacked, o.workDir)
	case errors.As(err, new(*headroom.SpaceError)):
		result.Verdict, result.Message = temppod.Skipped, err.Error()
	case errors.As(err, new(*archive.FormatError)), isNewest:
		result.Verdict, result.Message = temppod.Failed, sanitize.Text(err.Error(), maxMessageBytes)
	default:
		return result, fmt.Errorf("%s: %w", result.Backup, preferCause(ctx, err))
	}
	if ctx.Err() != nil {
		return result, context.Cause(ctx)
	}
	o.recordDrill(result, isNewest)
	o.recordFileVerdict(ctx, result, errors.As(err, new(*archive.FormatError)))
	return result, nil
}

// drill tests the snapshot in dir with the manifests in the manifest directory.
func (m *Manager) drill(ctx context.Context, unpacked Unpacked, dir string) DrillResult {
	result := DrillResult{Backup: unpacked.Location, Verdict: temppod.Skipped, Caveat: unpacked.Caveat()}
	if unpacked.Contents != nil {
		result.Description = &unpacked.Contents.Description
	}
	installed, member, err := m.FindMember()
	if errors.Is(err, etcd.ErrExternal) {
		if err := temppod.CheckEtcdImage(m.EtcdImage, unpacked.ClusterVersion); err != nil {
			result.Verdict, result.Message = temppod.Inconclusive, err.Error()+"; "+temppod.EtcdImageFix
			return result
		}
		member = temppod.DescribeEtcdImage(m.EtcdImage)[0]
	} else if err != nil {
		result.Message = err.Error()
		return result
	}
	runner, release, err := m.NewDrillRunner()
	if err != nil {
		result.Message = err.Error()
		return result
	}
	defer release() //nolint:errcheck // It closes only connections.
	request := drill.Request{Dir: dir, SizeBytes: unpacked.SizeBytes, Member: member, Installed: installed, Etcdutl: m.Etcdutl, BackupKeys: unpacked.readKeys()}
	request.OnWait = m.OnDrillWait
	request.StandIns, _ = m.listInactiveStandIns(installed) // Without them, the drill names the keys that it cannot test.
	outcome := runner.Run(ctx, request)
	result.Verdict = outcome.Verdict
	result.Message = sanitize.Text(sanitize.OneLine(outcome.Message), maxMessageBytes)
	result.Output = outcome.Output
	result.lacksOnlyServer = outcome.LacksOnlyServer
	return result
}

// recordDrill records what a drill says about this node's backups. A failure of another file, such as a damaged download,
// says nothing about them.
func (o *operation) recordDrill(result DrillResult, isNewest bool) {
	record := state.Drill{Time: state.Now(), Verdict: string(result.Verdict), Message: result.Message, LacksOnlyServer: result.lacksOnlyServer}
	switch d := result.Description; {
	case isNewest:
		record.Backup = o.record.Local.Last.Name
		o.record.Drill = &record
		o.manager.Log.WithFields(logrus.Fields{"file": record.Backup, "verdict": record.Verdict}).Info("finished restore drill")
	case d != nil && d.Node == o.manager.Node && result.Verdict == temppod.Passed:
		record.Backup = d.Name().String()
	default:
		return
	}
	if result.Verdict != temppod.Passed && result.Verdict != temppod.Failed {
		return
	}
	proven := slices.DeleteFunc(o.record.Proven, func(other state.Drill) bool { return other.Backup == record.Backup })
	if result.Verdict == temppod.Passed {
		proven = append(proven, state.Drill{Backup: record.Backup, Time: record.Time, Verdict: record.Verdict})
	}
	o.record.Proven = proven[max(0, len(proven)-maxProven):]
}

// recordFileVerdict remembers whether a file in one of this node's places has failed, which the drill of another copy cannot
// undo. If the newest copy is damaged, the schedule replaces it.
func (o *operation) recordFileVerdict(ctx context.Context, result DrillResult, isDamaged bool) {
	name, isBackup := archive.ParseName(filepath.Base(result.Backup))
	hasFailed := result.Verdict == temppod.Failed
	if !isBackup || (!hasFailed && result.Verdict != temppod.Passed) {
		return
	}
	place := o.manager.findPlace(ctx, result.Backup)
	if place == "" {
		return
	}
	o.loadLedger(ctx)
	o.ledger.Place(place).SetFailed(name.String(), hasFailed)
	if err := o.saveLedger(); err != nil {
		o.manager.Log.WithError(err).Warn("failed to record the result of a drill")
	}
	if target := o.record.Destinations[place]; isDamaged && target.Last != nil && target.Last.Name == name.String() {
		target.Last = nil
		o.setDestination(place, target)
		o.setFailure(place, "the copy cannot be read: "+result.Message)
	}
}

// findPlace returns the name of the store that holds the file at a path or a URL, or an empty string.
func (m *Manager) findPlace(ctx context.Context, location string) string {
	stores := m.listStores()
	for _, s := range stores {
		if location == s.String()+"/"+filepath.Base(location) {
			return s.String()
		}
	}
	dir, err := store.Stat(ctx, filepath.Dir(location))
	if err != nil {
		return ""
	}
	for _, s := range stores {
		info, err := store.WatchCall(ctx, s.String(), lookupTimeout, func() (os.FileInfo, error) { return os.Stat(s.String()) })
		if err == nil && os.SameFile(dir, info) {
			return s.String()
		}
	}
	return ""
}
