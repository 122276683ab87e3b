package repocmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// UpgradeResult is the output of perch upgrade.
type UpgradeResult struct {
	// Steps lists the remaining steps, starting with the one that Files and Commit belong to.
	Steps []upgrade.Step `json:"steps"`
	Files []editedFile   `json:"files"`
	// Commit is the shell command that commits the step. It is empty unless files were changed in a clone with a commit.
	Commit   string   `json:"commit,omitempty"`
	DryRun   bool     `json:"dryRun"`
	Warnings []string `json:"warnings"`

	options          upgrade.Options
	kubeadm          upgrade.KubeadmPart
	hasUnmanagedEtcd bool
}

func newUpgradeResult(plan upgrade.Plan, options upgrade.Options, isDryRun bool) UpgradeResult {
	// Empty lists must be encoded as [] in JSON.
	r := UpgradeResult{
		Steps:            append([]upgrade.Step{}, plan.Steps...),
		Files:            []editedFile{},
		Warnings:         append([]string{}, plan.Warnings...),
		DryRun:           isDryRun,
		options:          options,
		kubeadm:          plan.Kubeadm,
		hasUnmanagedEtcd: plan.HasUnmanagedEtcd,
	}
	for _, edit := range plan.Edits {
		r.Files = append(r.Files, editedFile{Path: edit.File, Diff: explain.DiffFile(edit.File, normalizeLineEndings(edit.Before), normalizeLineEndings(edit.After))})
	}
	return r
}

func (r UpgradeResult) exitError() error {
	if len(r.Steps) == 0 || r.Steps[0].Problem == "" {
		return nil
	}
	return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("no file was changed: %s", sanitizeLine(r.Steps[0].Problem)))
}

func (r UpgradeResult) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if len(r.Steps) == 0 {
		w.Printf("No steps remain: the repository has the requested versions.\n")
		if !r.options.Kubernetes.IsZero() && !r.options.Record {
			w.Printf("If you have not done so yet, upgrade the rest of the cluster once all nodes run the last step. With kubeadm:\n")
			printKubeadmCommands(w, "  ", r.kubeadm)
		}
	} else {
		r.printSteps(w)
	}
	if len(r.Warnings) > 0 {
		w.Printf("\n")
	}
	for _, warning := range r.Warnings {
		w.Printf("warning: %s\n", sanitizeLine(warning))
	}
	if len(r.Files) > 0 {
		r.printEdits(w)
	}
	return w.Err
}

func (r UpgradeResult) printSteps(w *terminal.Writer) {
	w.Printf("Remaining steps, one commit each:\n\n")
	for i, step := range r.Steps {
		kind := "final"
		if step.Reversible {
			kind = "reversible"
		}
		w.Printf("%2d. %s (%s)\n", i+1, step.Subject, kind)
		for _, note := range step.Notes {
			w.Printf("    %s\n", sanitizeLine(note))
		}
		// The problem of the first step is the error of the command.
		if step.Problem != "" && i > 0 {
			w.Printf("    This step would be refused: %s.\n", sanitizeLine(step.Problem))
		}
		if step.Kubeadm != "" {
			w.Printf("    Once all nodes run it, upgrade the add-ons and kubelets. With kubeadm:\n")
			printKubeadmCommands(w, "      ", step.KubeadmPart)
		}
	}
	changesKubernetes := slices.ContainsFunc(r.Steps, func(s upgrade.Step) bool { return s.Kubeadm != "" })
	if r.hasUnmanagedEtcd {
		w.Printf("\netcd is not in this repository. Whenever it gets a new minor version, set etcd.image to an image of that version\n" +
			"in /etc/perch/perch.yaml on each control-plane node, and run `systemctl reload perch`.\n")
	} else if changesKubernetes && r.options.Etcd.IsZero() {
		w.Printf("\netcd is not changed. To upgrade it first, pass --etcd with the version from: kubeadm config images list --kubernetes-version %s\n", r.kubeadm.Version)
	}
}

func printKubeadmCommands(w *terminal.Writer, indent string, part upgrade.KubeadmPart) {
	lead := "On"
	if part.Apply == "" {
		w.Printf("%sDo not run \"upgrade apply\" of kubeadm %s, which would replace the manifests.\n", indent, part.Version)
	} else {
		w.Printf("%sCaution: %s.\n", indent, controlplane.KubeProxyCaution)
		w.Printf("%[1]sOn one control-plane node:\n%[1]s  %[2]s\n", indent, part.Apply)
		lead = "Once that has succeeded, on"
	}
	w.Printf("%[1]s%[2]s each node, with its new kubelet:\n%[1]s  %[3]s\n", indent, lead, part.Node)
}

func printEditedFiles(w *terminal.Writer, files []editedFile, isDryRun bool) {
	verb := "changed"
	if isDryRun {
		verb = "would change"
	}
	w.Printf("\nStep 1 %s %s:\n\n", verb, english.Plural(len(files), "file", ""))
	for _, file := range files {
		w.Printf("%s", terminal.NewColorizer(w.Out).ColorizeDiff(file.Diff))
	}
}

func (r UpgradeResult) printEdits(w *terminal.Writer) {
	printEditedFiles(w, r.Files, r.DryRun)
	if r.DryRun {
		w.Printf("\nNo file was changed, because of --dry-run.\n")
		return
	}
	switch {
	case r.Commit != "":
		w.Printf("\nCommit and push it:\n\n  %s\n\n", r.Commit)
	case r.Steps[0].IsRecord:
		w.Printf("\nCommit these edits with the subject %q.\n", r.Steps[0].Subject)
	default:
		w.Printf("\nCommit only these edits, with the subject %q and the trailer %q.\n", r.Steps[0].Subject, barrierTrailer)
	}
	switch {
	case !r.Steps[0].Reversible:
		w.Printf("This step is final: do not revert it once a node has applied it.\n")
	case len(r.Steps) > 1 && !r.Steps[1].Reversible:
		w.Printf("git revert undoes this step. The next one is final, so wait until you are satisfied with the cluster.\n")
	default:
		w.Printf("git revert undoes this step.\n")
	}
	if len(r.Steps) == 1 {
		return
	}
	w.Printf("If you use pull requests, open one for each step, and keep the trailer when you merge it.\n")
	if r.Steps[0].Kubeadm != "" {
		w.Printf("Upgrade the add-ons and kubelets as shown above, and then run this command again for the next step.\n")
	} else {
		w.Printf("Run this command again for the next step.\n")
	}
}

// sanitizeLine makes a message that quotes the repository safe to print on a terminal.
func sanitizeLine(text string) string {
	return sanitize.Message(sanitize.OneLine(text), strictyaml.MaxLineBytes)
}
