// Package checks determines whether a node is ready to be managed by perch, and suggests a fix for each problem.
//
// [Inspect] collects the facts that several checks share, and [Node.Run] evaluates the checklist. Neither changes the
// node or the cluster, so both are safe alongside a running agent.
//
// To add a check, write a function of the type in [check.run], add it to the checklist, and add a row to the table in
// docs/cli.md.
package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
)

// Status is the verdict of a check.
type Status string

// These are the statuses, from best to worst.
const (
	// Skip means that the check does not apply, or depends on a check that failed.
	Skip Status = "skip"
	Pass Status = "pass"
	// Warn means that perch works, but with a risk or a cost that the operator can remove.
	Warn Status = "warn"
	// Fail means that perch cannot apply some changes, or cannot do so safely.
	Fail Status = "fail"
)

// Result is the outcome of one check.
type Result struct {
	// Name identifies the check. Scripts depend on it.
	Name    string `json:"name"`
	Status  Status `json:"status"`
	Message string `json:"message"`
	// Fix is always set for a warning or a failure.
	Fix string `json:"fix,omitempty"`
	// Err is the cause of a failure, if it has one.
	Err error `json:"-"`
}

// Results holds the outcomes of several checks.
type Results []Result

// Count returns the number of results with a status.
func (rs Results) Count(status Status) (count int) {
	for _, r := range rs {
		if r.Status == status {
			count++
		}
	}
	return count
}

// These are the names of the checks to which callers refer.
const (
	NameConfiguration = "configuration"
	NameGit           = "git"
	NameSignature     = "signature"
	NameAgent         = "agent"
)

type check struct {
	name string
	// run must not modify the node or the cluster, and must limit the duration of its requests.
	run func(context.Context, *Node) Result
}

// checklist holds the checks in the order of their output. Causes come before their effects.
var checklist = []check{
	{NameConfiguration, checkConfiguration},
	{"settings", checkSettings},
	{NameGit, checkGit},
	{NameSignature, checkSignature},
	{"manifests", checkManifests},
	{"keys", checkKeys},
	{"kubelet", checkKubelet},
	{"runtime", checkRuntime},
	{"pods", checkPods},
	{"endpoint", checkEndpoint},
	{"etcd", checkEtcd},
	{"etcd-bootstrap", checkEtcdBootstrap},
	{"backups", checkBackups},
	{"coordination", checkCoordination},
	{"credential", checkCredential},
	{"certificates", checkCertificates},
	{"commit-status", checkCommitStatus},
	{"downtime", checkDowntime},
	{"graceful", checkGraceful},
	{"rehearsal", checkRehearsal},
	{"next-sync", checkNextSync},
	{NameAgent, checkAgent},
}

// Names returns the names of all checks.
func Names() []string {
	return lists.Map(checklist, func(c check) string { return c.name })
}

// Run evaluates the named checks. If the agent configuration is invalid, all other checks are omitted.
func (n *Node) Run(ctx context.Context, names ...string) Results {
	var results Results
	for _, c := range checklist {
		canRun := n.ConfigErr == nil || c.name == NameConfiguration
		if !canRun || !slices.Contains(names, c.name) {
			continue
		}
		result := c.run(ctx, n)
		result.Name = c.name
		results = append(results, result)
	}
	return results
}

func pass(format string, args ...any) Result {
	return Result{Status: Pass, Message: fmt.Sprintf(format, args...)}
}

func skip(reason string) Result { return Result{Status: Skip, Message: reason} }

func warn(message, fix string) Result { return Result{Status: Warn, Message: message, Fix: fix} }

func fail(message, fix string) Result { return Result{Status: Fail, Message: message, Fix: fix} }

func failWithError(err error, fix string) Result {
	return Result{Status: Fail, Message: err.Error(), Fix: fix, Err: err}
}

// combine merges the warnings and failures of one check into a single result. It returns success if there are none.
func combine(problems []Result, success Result) Result {
	if len(problems) == 0 {
		return success
	}
	combined := Result{Status: Warn}
	var messages, fixes []string
	for _, problem := range problems {
		if problem.Status == Fail {
			combined.Status = Fail
		}
		messages = append(messages, problem.Message)
		fixes = lists.AppendUnique(fixes, problem.Fix)
	}
	combined.Message = strings.Join(messages, "\n")
	combined.Fix = strings.Join(fixes, "\n")
	return combined
}
