package renewal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/certificates"
)

const maxReasonBytes = 2000

func (r *runner) addNote(format string, args ...any) {
	r.result.Notes = append(r.result.Notes, fmt.Sprintf(format, args...))
}

func (r *runner) hasProblem(file string) bool {
	return slices.ContainsFunc(r.problems, func(p certificates.RenewalProblem) bool { return p.File == file })
}

func (r *runner) clearProblem(file string) {
	r.problems = slices.DeleteFunc(r.problems, func(p certificates.RenewalProblem) bool { return p.File == file })
}

func (r *runner) setProblem(file string, outcome certificates.RenewalOutcome, reason string) {
	r.clearProblem(file)
	r.problems = append(r.problems, certificates.NewRenewalProblem(file, outcome, sanitize.Message(reason, maxReasonBytes)))
}

// reportProblems stores the problems for the agent. It adds the accepted changes to the result, and returns the others as an
// error.
func (r *runner) reportProblems() error {
	var accepted, failed certificates.RenewalProblems
	for _, p := range r.problems {
		if p.Outcome == certificates.RenewalAccepted {
			accepted = append(accepted, p)
		} else {
			failed = append(failed, p)
		}
	}
	r.result.Warnings = accepted.Messages()
	var err error
	if len(failed) > 0 {
		err = errors.New(strings.Join(failed.Messages(), "\n"))
	}
	// An earlier failure that still matters has been found again, but a change is seen only when a file is renewed.
	earlier := slices.DeleteFunc(certificates.ReadRenewalProblems(r.BackupDir, time.Now()), func(p certificates.RenewalProblem) bool {
		return p.Outcome == certificates.RenewalFailed || r.hasProblem(p.File)
	})
	if saveErr := slices.Concat(earlier, r.problems).Save(r.BackupDir); saveErr != nil {
		err = errors.Join(err, fmt.Errorf("store the result for `perch status`: %w", saveErr))
	}
	return err
}
