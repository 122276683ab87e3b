package certificates

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// RenewalDir holds the backup and the problems of perch renew-certificates. It does not follow state.dir, so that a broken
// agent configuration cannot prevent a renewal.
const RenewalDir = "/var/lib/perch/certificate-backup"

const (
	renewalProblemsFile = "problems.json"
	// maxRenewalProblemAge ends a warning that no later renewal would end for a year. A certificate that is due is tried
	// every six hours, so its problem does not age.
	maxRenewalProblemAge = 14 * 24 * time.Hour
)

// RenewalOutcome is what happened to a file whose renewal had a problem.
type RenewalOutcome string

// These are the outcomes. They are stored.
const (
	// RenewalFailed means that no new certificate was issued.
	RenewalFailed RenewalOutcome = "Failed"
	// RenewalRejected means that the new certificate differed from the old one, which was restored.
	RenewalRejected RenewalOutcome = "Rejected"
	// RenewalAccepted means that the new certificate was kept although it differs from the old one.
	RenewalAccepted RenewalOutcome = "Accepted"
)

// RenewalProblem is a problem with the renewal of one file. The renewal runs in its own unit, and stores its problems for
// the agent to report.
type RenewalProblem struct {
	// File is the certificate or kubeconfig. It is empty if the renewal failed as a whole.
	File    string         `json:"file,omitempty"`
	Outcome RenewalOutcome `json:"outcome"`
	// Reason does not name the file, so that files with the same problem share a message.
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
	// SHA256 identifies the content with which the renewal left the file. Replacing the file ends the problem.
	SHA256 string `json:"sha256,omitempty"`
}

// NewRenewalProblem returns a problem with the current content of a file.
func NewRenewalProblem(file string, outcome RenewalOutcome, reason string) RenewalProblem {
	sum, _ := hashFile(file) // The problem of an unreadable file ends once it is readable.
	return RenewalProblem{File: file, Outcome: outcome, Reason: reason, Time: time.Now().UTC(), SHA256: sum}
}

func hashFile(path string) (string, error) {
	data, err := readRegularFile(path)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:]), nil
}

// RenewalProblems lists at most one problem for each file.
type RenewalProblems []RenewalProblem

// ReadRenewalProblems returns the stored problems that still apply. A missing or corrupt file yields none.
func ReadRenewalProblems(dir string, now time.Time) RenewalProblems {
	problems := durable.ReadJSONOrZero[RenewalProblems](filepath.Join(dir, renewalProblemsFile))
	return slices.DeleteFunc(problems, func(p RenewalProblem) bool {
		sum, err := hashFile(p.File)
		isReplaced := err == nil && sum != p.SHA256
		return isReplaced || now.Sub(p.Time) > maxRenewalProblemAge
	})
}

// Save replaces the stored problems.
func (problems RenewalProblems) Save(dir string) error {
	path := filepath.Join(dir, renewalProblemsFile)
	if len(problems) == 0 {
		return durable.Remove(path)
	}
	return durable.WriteJSON(path, problems)
}

// Messages returns the text of each Advice.
func (problems RenewalProblems) Messages() []string { return lifecycle.FormatAdvice(problems.Advice()) }

// Advice describes the problems and their remedies. A text does not change while its problem persists.
func (problems RenewalProblems) Advice() []lifecycle.Advice {
	filesByCause := map[RenewalProblem][]string{}
	for _, p := range problems {
		cause := RenewalProblem{Outcome: p.Outcome, Reason: p.Reason}
		filesByCause[cause] = append(filesByCause[cause], p.File)
	}
	var list []lifecycle.Advice
	for cause, files := range filesByCause {
		slices.Sort(files)
		list = append(list, cause.describe(strings.Join(files, ", ")))
	}
	slices.SortFunc(list, func(a, b lifecycle.Advice) int { return strings.Compare(a.String(), b.String()) })
	return list
}

func (p RenewalProblem) describe(files string) lifecycle.Advice {
	const retryAdvice = "fix the cause, then run `perch renew-certificates --force`"
	switch {
	case files == "":
		return lifecycle.Advice{Problem: "failed to renew the certificates", Detail: p.Reason, Fix: retryAdvice}
	case p.Outcome == RenewalAccepted:
		return lifecycle.Advice{
			Problem: fmt.Sprintf("renewed %s, but %s", files, p.Reason),
			Fix: "if that is not intended, correct kubeadm's configuration and renew the files with `kubeadm certs renew NAME`, " +
				"and otherwise delete " + filepath.Join(RenewalDir, renewalProblemsFile) + " to end this warning",
		}
	case p.Outcome == RenewalRejected:
		return lifecycle.Advice{
			Problem: "after a renewal, failed to verify " + files,
			Detail:  p.Reason + ", so the previous files were restored",
			Fix:     retryAdvice + ", or accept the change with `kubeadm certs renew NAME`",
		}
	}
	return lifecycle.Advice{Problem: "failed to renew " + files, Detail: p.Reason, Fix: retryAdvice}
}
