// Package renewal renews kubeadm's certificates when they are due.
//
// kubeadm overwrites each key and certificate in place, without a backup or an fsync (WriteCertAndKey in
// k8s.io/kubernetes/cmd/kubeadm/app/util/pkiutil). This package makes a backup first, verifies the result, and restores the
// backup if the renewal fails. It restarts nothing, because the agent notices the new files.
package renewal

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	// DefaultCertificateDir is the default of kubeadm's --cert-dir.
	DefaultCertificateDir = kubeconfigDir + "/pki"
	// kubeconfigDir cannot be changed in kubeadm.
	kubeconfigDir = "/etc/kubernetes"

	kubeadmTimeout = 10 * time.Minute
	maxOutputBytes = 2000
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
}

// Run renews all certificates if one of them is due. If it returns an error, the files are as they were, unless the error
// states otherwise.
func Run(ctx context.Context, o Options) (result Result, err error) {
	result.Renewed = []string{}
	if err := os.MkdirAll(o.BackupDir, 0o700); err != nil {
		return result, err
	}
	lock := flock.New(filepath.Join(o.BackupDir, "lock"))
	if isLocked, err := lock.TryLock(); err != nil {
		return result, fmt.Errorf("lock %s: %w", lock.Path(), err)
	} else if !isLocked {
		return result, errors.New("another renewal is in progress")
	}
	defer lock.Unlock() //nolint:errcheck // The lock also ends with the process.

	backup := backup{dir: o.BackupDir}
	credentials := listRenewable(o.CertificateDir)
	if result.Restored, err = backup.repairInterrupted(credentials); err != nil {
		return result, fmt.Errorf("repair an interrupted renewal from %s: %w", backup.pendingDir(), err)
	}
	before, err := readCertificates(credentials)
	if err != nil {
		return result, fmt.Errorf("%w; nothing was changed; repair or remove that file", err)
	}
	result.Due = findDueTime(before, o.Node)
	if len(before) == 0 || (time.Now().Before(result.Due) && !o.Force) {
		return result, nil
	}
	if err := backup.create(credentials); err != nil {
		return result, fmt.Errorf("back up the certificates: %w; nothing was changed", err)
	}
	after, err := renew(ctx, o, credentials, before)
	if err != nil {
		if restoreErr := backup.restoreAll(credentials); restoreErr != nil {
			return result, fmt.Errorf("%w; restoring the previous files from %s also failed: %w", err, backup.pendingDir(), restoreErr)
		}
		return result, fmt.Errorf("%w; the previous files were restored", err)
	}
	for _, c := range credentials {
		result.Renewed = append(result.Renewed, c.file)
	}
	result.Due = findDueTime(after, o.Node)
	if result.Backup, err = backup.finish(credentials); err != nil {
		return result, fmt.Errorf("the certificates were renewed, but could not be flushed to disk: %w", err)
	}
	return result, nil
}

// CanRenew reports whether kubeadm is installed, and whether the node has a certificate together with the key of its CA.
func CanRenew() bool {
	_, err := exec.LookPath("kubeadm")
	return err == nil && len(listRenewable(DefaultCertificateDir)) > 0
}

// renew runs kubeadm, and returns the new certificates once it has verified them.
func renew(ctx context.Context, o Options, credentials []credential, before []*x509.Certificate) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, kubeadmTimeout)
	defer cancel()
	// kubeadm ignores --cert-dir if it has a configuration file.
	args := []string{"certs", "renew", "all", "--cert-dir=" + o.CertificateDir}
	if o.KubeadmConfig != "" {
		args = append(args, "--config="+o.KubeadmConfig)
	}
	kubeadm := exec.CommandContext(ctx, "kubeadm", args...) //nolint:gosec // The operator's paths are single arguments.
	var stderr strings.Builder
	kubeadm.Stderr = &stderr
	kubeadm.WaitDelay = time.Second
	if err := kubeadm.Run(); err != nil {
		return nil, fmt.Errorf("kubeadm certs renew all: %w: %s", err, sanitize.Message(stderr.String(), maxOutputBytes))
	}
	after, err := readCertificates(credentials)
	if err != nil {
		return nil, fmt.Errorf("after the renewal: %w", err)
	}
	for i, c := range credentials {
		if err := c.verifyRenewal(before[i], after[i]); err != nil {
			return nil, fmt.Errorf("verify %s: %w", c.file, err)
		}
	}
	return after, nil
}

// findDueTime returns when the first of the certificates is due on a node, or zero if there are none.
//
// The lead time is between an eighth and a sixth of the lifetime, or of a year if that is shorter. That is before the agent's
// warning at a tenth or 30 days, and leaves time for a monthly maintenance window.
func findDueTime(certificates []*x509.Certificate, node string) (due time.Time) {
	const maxLifetime = 365 * 24 * time.Hour
	sum := sha256.Sum256([]byte(node))
	position := float64(binary.BigEndian.Uint32(sum[:])) / math.MaxUint32
	for _, c := range certificates {
		lifetime := min(c.NotAfter.Sub(c.NotBefore), maxLifetime)
		leadTime := lifetime/8 + time.Duration(position*float64(lifetime/6-lifetime/8))
		if at := c.NotAfter.Add(-leadTime).Truncate(time.Second); due.IsZero() || at.Before(due) {
			due = at
		}
	}
	return due
}
