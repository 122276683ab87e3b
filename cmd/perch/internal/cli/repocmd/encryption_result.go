package repocmd

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/encryption"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/shell"
)

// EncryptionResult is the output of perch encryption enable and rotate.
type EncryptionResult struct {
	// Steps lists the remaining steps, starting with the one that Files and Commit belong to.
	Steps []encryption.Step `json:"steps"`
	// Files has no diff for the encrypted file.
	Files []editedFile `json:"files"`
	// Keys names the keys after the first step. The first one encrypts.
	Keys       []string `json:"keys"`
	Recipients []string `json:"recipients"`
	// Commit is the shell command that commits the step. It is empty unless files were changed.
	Commit string `json:"commit,omitempty"`
	// Rewrite is the shell command that waits for the rollout, and then rewrites the stored objects. It must run before the
	// commit that retires a key, and after any other. It is empty while a further step remains.
	Rewrite  string   `json:"rewrite,omitempty"`
	DryRun   bool     `json:"dryRun"`
	Warnings []string `json:"warnings"`

	request encryption.Request
	plan    encryption.Plan
	push    string
	wait    string
}

func (r *EncryptionResult) setPlan(plan encryption.Plan, dir string, newFiles []string) {
	r.plan = plan
	r.Steps = append([]encryption.Step{}, plan.Steps...)
	r.Keys = plan.Keys
	r.Recipients = plan.Recipients
	r.push = formatGitCommand(dir, []string{"push"})
	r.wait = formatWaitCommand(dir, plan.OtherNodes)
	if len(plan.Steps) < 2 {
		r.Rewrite = formatRewriteCommand(r.wait, plan.Resources)
	}
	if len(plan.Steps) == 0 || r.DryRun {
		return
	}
	r.Commit = formatCommitCommand(dir, plan.Steps[0].Subject, plan.Steps[0].Barrier, plan.ListFiles())
	if len(newFiles) > 0 {
		r.Commit = formatGitCommand(dir, []string{"add"}, newFiles...) + " && " + r.Commit
	}
}

// formatRewriteCommand returns the shell command that stores every object again. An API server writes an unchanged object if
// it was read with an old key, and retries an empty patch after a conflict (GuaranteedUpdate in
// k8s.io/apiserver/pkg/storage/etcd3). The loop covers the objects that are deleted meanwhile.
func formatRewriteCommand(waitCommand string, resources []string) string {
	return fmt.Sprintf("%s && (set -o pipefail && for try in 1 2 3; do kubectl get %s -A -o json | kubectl patch --type=merge -p '{}' -f - && break; done)",
		waitCommand, formatResourceList(resources))
}

// formatResourceList returns the shell word that names those of some resources and wildcards that the cluster has. A configuration
// may list others too, for which kubectl would get nothing at all.
func formatResourceList(resources []string) string {
	if !slices.ContainsFunc(resources, func(resource string) bool { return resource != "secrets" && resource != "configmaps" }) {
		return strings.Join(resources, ",")
	}
	var patterns []string
	for _, resource := range resources {
		switch group, isWildcard := strings.CutPrefix(resource, "*."); {
		case !isWildcard:
			patterns = append(patterns, regexp.QuoteMeta(resource))
		case group == "*":
			patterns = append(patterns, ".*")
		case group == "":
			patterns = append(patterns, "[^.]*")
		default:
			patterns = append(patterns, "[^.]*"+regexp.QuoteMeta("."+group))
		}
	}
	return `"$(kubectl api-resources --verbs=list,patch -o name | grep -xE ` + shell.Quote(strings.Join(patterns, "|")) + ` | paste -sd, -)"`
}

// formatWaitCommand returns the shell command that waits for the nodes of a cluster, apart from some.
func formatWaitCommand(dir string, skipped []string) string {
	command := "perch fleet wait"
	if len(skipped) > 0 {
		command += " --skip " + shell.Quote(strings.Join(skipped, ","))
	}
	if dir == "." {
		return command
	}
	return "(cd -- " + shell.Quote(dir) + " && " + command + ")"
}

func (r EncryptionResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if r.request.Retire != "" {
		r.printRetirementWarning(w)
	}
	if len(r.Steps) == 0 {
		w.Printf("No steps remain: the repository encrypts with the key %s.\n", sanitizeLine(r.Keys[0]))
	} else {
		r.printSteps(w)
	}
	for _, warning := range r.Warnings {
		w.Printf("\nwarning: %s\n", sanitizeLine(warning))
	}
	if !r.request.Rotate && r.request.Retire == "" {
		w.Printf("\nAfter a plain `kubeadm join`, an API server would store plaintext. To make it exit instead, add this to the\n"+
			"ClusterConfiguration with `kubectl -n kube-system edit configmap kubeadm-config`:\n\n"+
			"    apiServer:\n      extraArgs:\n      - {name: %s, value: %q}\n", controlplane.EncryptionConfigFlag, r.plan.ConfigPath)
	}
	r.printCommands(w)
	return w.Err
}

func (r EncryptionResult) printRetirementWarning(w *terminal.Writer) {
	name := sanitizeLine(r.request.Retire)
	w.Printf("All objects must have been rewritten since the key %s came into use. If you are not sure, run this first:\n\n  %s\n\n", sanitizeLine(r.Keys[0]), r.Rewrite)
	w.Printf("Backups from before that rewrite still need %s. Before you push, take a new one on each control-plane node:\n\n  perch etcd backup\n\n", name)
	w.Printf("To restore an older one later, push a revert of this commit, and run this on each control-plane node:\n\n" +
		"  perch etcd restore BACKUP --ignore-drill\n\n" +
		"It fails at its end, because the API server is not ready without the key. If that is its only failure, continue:\n\n" +
		"  perch release && perch retry && perch sync --alone --wait\n\n")
}

func (r EncryptionResult) printSteps(w *terminal.Writer) {
	w.Printf("Remaining steps, one commit each:\n\n")
	for i, step := range r.Steps {
		w.Printf("%2d. %s\n", i+1, sanitizeLine(step.Subject))
	}
	printEditedFiles(w, r.Files, r.DryRun)
	w.Printf("%s\n    keys, of which the first is used for writing: %s\n    encrypted for: %s\n",
		sanitizeLine(r.plan.ConfigFile), sanitizeLine(strings.Join(r.Keys, ", ")), sanitizeLine(strings.Join(r.Recipients, ", ")))
}

func (r EncryptionResult) printCommands(w *terminal.Writer) {
	if len(r.Steps) > 0 && r.DryRun {
		w.Printf("\nNo file was changed, because of --dry-run.\n")
		return
	}
	if r.Commit != "" {
		w.Printf("\nCommit it, and push it or open a pull request for this step alone:\n\n%s", formatChain(r.Commit, r.push))
	}
	switch {
	case r.request.Retire != "":
	case len(r.Steps) > 1:
		w.Printf("\nWait until all nodes run it, because a fix for this step could not pass the barrier of the next one:\n\n  %s\n", r.wait)
		w.Printf("\nThen run this command again for the next step.\n")
	default:
		w.Printf("\nStored objects change only when they are written. Wait for the nodes, and rewrite them all:\n\n  %s\n", r.Rewrite)
		w.Printf("\nThe old values stay in etcd's files, and in each new snapshot. Wait ten minutes for the API server to compact them, and\n"+
			"run these on a control-plane node, or the first on an etcd host if etcd is external:\n\n%s",
			formatChain("perch etcd defrag --all", "perch etcd backup"))
		if len(r.Keys) > 1 {
			w.Printf("\nThat is the last step. Older objects and backups stay readable through %s, until you pass such a name to --retire.\n",
				sanitizeLine(strings.Join(r.Keys[1:], ", ")))
		}
	}
}
