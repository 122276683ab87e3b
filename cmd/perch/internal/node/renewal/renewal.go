// Package renewal renews kubeadm's certificates when they are due.
//
// A renewal may change dates and key material, and nothing else. kubeadm does not promise that: it signs with the CA in its
// directory whoever signed before, and uses its defaults if it cannot read the cluster's configuration. It also overwrites each
// file in place, without a backup or an fsync (WriteCertAndKey in k8s.io/kubernetes/cmd/kubeadm/app/util/pkiutil).
//
// This package therefore makes a backup, renews one file at a time, restores each file that differs in another way, and stores
// the problems for the agent to report. It restarts nothing, because the agent notices the new files.
package renewal

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/sync/certificates"
)

const (
	// DefaultCertificateDir is the default of kubeadm's --cert-dir.
	DefaultCertificateDir = defaultKubeconfigDir + "/pki"
	// defaultKubeconfigDir cannot be changed in kubeadm.
	defaultKubeconfigDir = "/etc/kubernetes"

	// finalPeriod is the time before a certificate expires in which any renewal that keeps its identity is better than none.
	finalPeriod = 14 * day
	// kubeadmTimeout limits all runs of kubeadm together.
	kubeadmTimeout = 10 * time.Minute
)

// Options configures a renewal.
type Options struct {
	// Node determines the day on which the certificates are due.
	Node           string
	CertificateDir string
	// KubeadmConfig is kubeadm's configuration file. If it is empty, kubeadm reads the configuration from the cluster.
	KubeadmConfig string
	BackupDir     string
	// Force renews certificates that are not due.
	Force bool

	// kubeconfigDir is set only in tests.
	kubeconfigDir string
}

// Result describes what a run has done.
type Result struct {
	// Restored lists the files that were restored because an earlier run was interrupted.
	Restored []string `json:"restored,omitempty"`
	// Renewed lists the certificates and kubeconfigs that were renewed.
	Renewed []string `json:"renewed"`
	// Backup is the directory that holds their previous versions.
	Backup string `json:"backup,omitempty"`
	// Due is the time of the next renewal. It is zero if kubeadm can renew no certificate on this node.
	Due time.Time `json:"due,omitzero"`
	// Notes describes the files that were skipped or corrected. They need no action.
	Notes []string `json:"notes,omitempty"`
	// Warnings describes the renewals that were kept although they changed more than dates and key material.
	Warnings []string `json:"warnings,omitempty"`
}

// Run renews all certificates if one of them is due. It returns an error if one could not be renewed, and the result then
// lists the others. The files that are not listed are as they were, unless the error states otherwise.
func Run(ctx context.Context, o Options) (Result, error) {
	r := &runner{
		Options:     o,
		backup:      backup{dir: o.BackupDir},
		credentials: listCredentials(o.CertificateDir, cmp.Or(o.kubeconfigDir, defaultKubeconfigDir)),
		result:      Result{Renewed: []string{}},
	}
	if err := os.MkdirAll(o.BackupDir, 0o700); err != nil {
		return r.result, err
	}
	lock := flock.New(filepath.Join(o.BackupDir, "lock"))
	if isLocked, err := lock.TryLock(); err != nil {
		return r.result, fmt.Errorf("lock %s: %w", lock.Path(), err)
	} else if !isLocked {
		return r.result, errors.New("another renewal is in progress")
	}
	defer lock.Unlock() //nolint:errcheck // The lock also ends with the process.

	if err := r.run(ctx); err != nil {
		r.setProblem("", certificates.RenewalFailed, err.Error())
	}
	err := r.reportProblems()
	return r.result, err
}

// HasRenewableCertificate reports whether the node has one of kubeadm's certificates together with the key of its CA.
func HasRenewableCertificate() bool {
	return slices.ContainsFunc(listCredentials(DefaultCertificateDir, defaultKubeconfigDir), credential.hasLocalCA)
}

// ListRenewableFiles returns the files that kubeadm can renew on this node. It skips those of an external etcd.
func ListRenewableFiles(hasLocalEtcd bool) (files []string) {
	for _, c := range listCredentials(DefaultCertificateDir, defaultKubeconfigDir) {
		if c.hasLocalCA() && (hasLocalEtcd || !strings.HasSuffix(c.ca, "/etcd/ca")) {
			files = append(files, c.file)
		}
	}
	return files
}

// runner holds the state of one run.
type runner struct {
	Options
	backup      backup
	credentials []credential
	result      Result
	// problems holds the problems that this run has found.
	problems certificates.RenewalProblems
}

// target is a readable credential during a run.
type target struct {
	credential
	authority *x509.Certificate
	// before is the version in the backup, and current is the last one that was verified.
	before, current version
	// lifetime is the period for which the version in the backup was issued.
	lifetime time.Duration
}

func (t *target) isRenewed() bool { return !t.current.leaf.Equal(t.before.leaf) }

// hasOtherIssuer reports whether kubeadm would sign the certificate with another CA than before.
func (t *target) hasOtherIssuer() bool { return !isIssuedBy(t.before.leaf, t.authority) }

func (r *runner) run(ctx context.Context) error {
	if err := r.backup.prune(r.credentials); err != nil {
		return fmt.Errorf("delete the copies of removed files: %w", err)
	}
	if err := r.repairInterrupted(); err != nil {
		return fmt.Errorf("repair an interrupted renewal from %s: %w", r.backup.pendingDir(), err)
	}
	targets := r.loadTargets()
	renewable := slices.DeleteFunc(slices.Clone(targets), (*target).hasOtherIssuer)
	r.result.Due = r.findNextDueTime(renewable)
	if len(renewable) == 0 || (time.Now().Before(r.result.Due) && !r.Force) {
		return nil
	}
	if err := r.backup.create(targets); err != nil {
		return fmt.Errorf("nothing was changed, because the backup failed: %w", err)
	}
	if err := r.renew(ctx, renewable, targets); err != nil {
		return fmt.Errorf("restore the previous files from %s, which the next run repeats: %w", r.backup.pendingDir(), err)
	}
	for _, t := range renewable {
		if t.isRenewed() {
			r.result.Renewed = append(r.result.Renewed, t.file)
			r.result.Backup = r.backup.previousDir()
		}
	}
	r.result.Due = r.findNextDueTime(renewable)
	if err := r.backup.finish(r.credentials); err != nil {
		return fmt.Errorf("flush the renewed files to disk: %w", err)
	}
	return nil
}

// loadTargets returns the readable credentials whose CA key is on the node. An unreadable one does not keep the others from
// being renewed.
func (r *runner) loadTargets() (targets []*target) {
	for _, c := range r.credentials {
		if !c.hasLocalCA() {
			continue
		}
		current, err := c.load()
		if errors.Is(err, errNoEmbeddedCertificate) {
			r.addNote("%s is not renewed, because %v", c.file, err)
			continue
		}
		authority, caErr := c.readCA()
		if err := cmp.Or(err, caErr); err != nil {
			r.setProblem(c.file, certificates.RenewalFailed, "it cannot be read: "+err.Error())
			continue
		}
		t := &target{credential: c, authority: authority, before: current, current: current}
		if t.hasOtherIssuer() {
			r.addNote("%s is not renewed, because its issuer %q is not the CA in %s.crt", c.file, current.leaf.Issuer, c.ca)
		}
		targets = append(targets, t)
	}
	setLifetimes(targets)
	return targets
}

// renew renews the credentials that are due, and then the others, so that the Pods restart only once. It stops if none of the
// due ones could be renewed, because each retry would otherwise restart the Pods. It returns an error only if a file could not
// be restored.
func (r *runner) renew(ctx context.Context, renewable, all []*target) error {
	ctx, cancel := context.WithTimeout(ctx, kubeadmTimeout)
	defer cancel()
	due := slices.DeleteFunc(slices.Clone(renewable), func(t *target) bool { return !r.isDue(t) })
	others := slices.DeleteFunc(slices.Clone(renewable), r.isDue)
	for _, t := range due {
		if err := r.renewTarget(ctx, t, all); err != nil {
			return err
		}
	}
	if !r.Force && !slices.ContainsFunc(due, (*target).isRenewed) {
		others = nil
	}
	for _, t := range others {
		if err := r.renewTarget(ctx, t, all); err != nil {
			return err
		}
	}

	// With an external etcd, kubeadm skips etcd's certificates (NewManager in its package renewal).
	const skipReason = "kubeadm has skipped it, as it does if its configuration has an external etcd or another certificate directory"
	isAnyRenewed := slices.ContainsFunc(renewable, (*target).isRenewed)
	for _, t := range slices.Concat(due, others) {
		switch {
		case t.isRenewed() || r.hasProblem(t.file):
		case r.isDue(t) || !isAnyRenewed:
			r.setProblem(t.file, certificates.RenewalFailed, skipReason)
		default:
			r.addNote("%s is not renewed: %s", t.file, skipReason)
		}
	}
	return nil
}

// renewTarget runs kubeadm for one credential. It verifies all of them before it returns, because programs reload some files
// and kubeadm's next run uses admin.conf.
func (r *runner) renewTarget(ctx context.Context, t *target, all []*target) error {
	usedDefaults, err := runKubeadm(ctx, r.Options, t.credential)
	if err != nil {
		if err := t.write(t.current); err != nil {
			return err
		}
		r.setProblem(t.file, certificates.RenewalFailed, err.Error()+", so the previous files were restored")
	}
	var errs error
	for _, other := range all {
		errs = errors.Join(errs, r.keepOrRestore(other, usedDefaults))
	}
	return errs
}

// keepOrRestore verifies a credential if its files have changed, and restores them unless the change is acceptable.
func (r *runner) keepOrRestore(t *target, usedDefaults bool) error {
	after, err := t.load()
	if err == nil && after.isEqual(t.current) {
		return nil
	}
	var changes []string
	if err == nil {
		changes, err = t.verify(after, usedDefaults)
	}
	if err != nil {
		t.current = t.before
		if err := t.write(t.before); err != nil {
			return err
		}
		r.setProblem(t.file, certificates.RenewalRejected, err.Error())
		return nil //nolint:nilerr // The problem contains the error.
	}
	if isRestored, err := t.restoreTrust(t.before, after); err != nil {
		return err
	} else if isRestored {
		r.addNote("%s keeps the CA certificates that it had, which kubeadm had replaced", t.file)
	}
	if t.current, err = t.load(); err != nil {
		return err
	}
	r.clearProblem(t.file)
	if len(changes) > 0 {
		r.setProblem(t.file, certificates.RenewalAccepted, strings.Join(changes, ", and "))
	}
	return nil
}

// verify returns an error unless a version can replace the one in the backup. Otherwise, it returns the differences that an
// operator has to know about.
func (t *target) verify(after version, usedDefaults bool) (changes []string, err error) {
	if err := t.verifyIdentity(t.before.leaf, after.leaf, t.authority); err != nil {
		return nil, err
	}
	changes = listChanges(t.before, after)
	isAcceptable := len(changes) == 0
	// The dates may change, so a lifetime from the cluster's configuration is only reported.
	if change := t.describeLifetimeChange(after.leaf); change != "" {
		changes = append(changes, change)
		isAcceptable = isAcceptable && !usedDefaults
	}
	if usedDefaults && len(changes) > 0 {
		changes = append(changes, "kubeadm could not read the cluster's configuration and has used its defaults")
	}
	if isAcceptable || time.Until(t.before.leaf.NotAfter) <= finalPeriod {
		return changes, nil
	}
	return nil, errors.New(strings.Join(changes, ", and "))
}
