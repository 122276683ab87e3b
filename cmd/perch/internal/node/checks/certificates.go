package checks

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/sync/certificates"
)

func checkCertificates(ctx context.Context, n *Node) Result {
	current, err := assembly.ReadStatus(ctx, n.Config, nil)
	if err != nil {
		return skip("requires a readable state directory")
	}
	all := current.Certificates
	now := time.Now()
	var problems []Result
	for _, advice := range certificates.ReadRenewalProblems(certificates.RenewalDir, now).Advice() {
		problems = append(problems, warn(advice.Describe(), advice.Fix))
	}
	if len(all) == 0 {
		return combine(problems, skip("this node's Pods refer to no certificates"))
	}
	first := all[0]
	var notes []string
	for _, c := range all {
		name := fmt.Sprintf("%s (used by %s)", c.File, c.UsedBy)
		if c.NeedsRotationSoon(now) {
			notes = append(notes, "the CA "+name+" expires on "+formatDate(c.NotAfter)+"; "+certificates.RotationAdvice)
		}
		switch {
		case c.Problem != "":
			problems = append(problems, warn("failed to read "+name+": "+c.Problem, "repair the file, so that perch can monitor its expiration"))
		case now.After(c.NotAfter):
			problems = append(problems, fail(name+" expired on "+formatDate(c.NotAfter), c.Advise(now)))
		case c.IsPremature(now):
			problems = append(problems, warn(name+" is not valid before "+c.NotBefore.UTC().Format(time.RFC3339)+", which this node's clock has not reached", c.Advise(now)))
		case now.After(c.RenewBy):
			problems = append(problems, warn(name+" expires on "+formatDate(c.NotAfter), c.Advise(now)))
		case c.NotAfter.Before(first.NotAfter):
			first = c
		}
	}
	result := combine(problems, pass("the next one expires on %s: %s", formatDate(first.NotAfter), first.File))
	result.Message = strings.Join(append([]string{result.Message}, notes...), "\n")
	return result
}
