package restore

import (
	"fmt"
	"path/filepath"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/humanize"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

func (r *Runner) showPlan(p *plan) {
	show := r.Operator.Show
	show("Source", p.source.Location)
	show("Note", p.source.Caveat())
	if contents := p.source.Contents; contents != nil {
		explain.DescribeBackup(contents.Description, show)
	} else {
		show("etcd", fmt.Sprintf("%s, revision %d, %s", p.source.ClusterVersion, p.source.Revision, humanize.Bytes(p.source.SizeBytes)))
	}
	component, _ := controlplane.Find(p.member.Pod, controlplane.Etcd)
	versions := "etcd " + component.Release()
	if kubernetes := guard.DescribeKubernetes(p.manifests); kubernetes != nil {
		versions += ", Kubernetes " + kubernetes.Version
	}
	show("This node", versions)
	show("Drill", string(p.drill.Verdict)+": "+p.drill.Message)
	show("Members", joinNames(p.journal.Members, ", ")+fmt.Sprintf(", from revision %d", p.journal.Revision))
	show("Left out", joinNames(p.journal.LeftOut, ", "))
	var pods []string
	for _, m := range selectControlPlane(p.manifests, p.member) {
		pods = append(pods, m.Name)
	}
	show("Stops", strings.Join(pods, ", "))
	show("Old data", "is kept in "+filepath.Join(p.journal.DataDir, p.journal.Outgoing)+"; the cluster loses all writes that the source lacks")
}

func joinNames(members []state.EtcdMember, separator string) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	return strings.Join(names, separator)
}

// sayCommandForOthers prints the command with which the other members join the restore.
func (r *Runner) sayCommandForOthers() {
	j, request := r.journal, r.request
	if len(j.Members) < 2 || request.Join != "" || j.IsUndo {
		return
	}
	words := []string{"perch", "etcd", "restore", request.Backup, "--join", j.ID, "--members", formatMembers(etcd.ToMembers(j.Members))}
	for _, file := range request.IdentityFiles {
		words = append(words, "--identity", file)
	}
	if len(request.ConfirmedOff) > 0 {
		words = append(words, "--confirm-off", strings.Join(request.ConfirmedOff, ","))
	}
	if request.IgnoresDrill {
		words = append(words, "--ignore-drill")
	}
	r.Operator.Say("\nRun this command on all other members now, at the same time. Copy any file that it needs there first.\n\n  %s\n", quoteCommand(words))
}

func quoteCommand(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		var err error
		if quoted[i], err = syntax.Quote(word, syntax.LangBash); err != nil { // The word has a null byte, which no shell can pass on.
			quoted[i] = "''"
		}
	}
	return strings.Join(quoted, " ")
}

func (r *Runner) sayNextSteps(todo []string) {
	j := r.journal
	todo = append(todo, "Restart the kubelet on every worker, and any controller that misbehaves. They have cached the data from before.")
	if len(j.LeftOut) > 0 && !j.IsUndo {
		todo = append(todo, "Keep "+joinNames(j.LeftOut, " and ")+" off. Delete their Nodes, and add them again with empty data as docs/disaster.md describes.")
	}
	todo = append(todo, "Run `perch plan` and `perch fleet status`, and repeat any pause that is missing. Then run `perch release` on each control-plane node.")
	if j.Incoming != "" {
		kept := filepath.Join(j.DataDir, j.Outgoing)
		if j.WALDir != "" {
			kept += " and " + filepath.Join(j.WALDir, j.Outgoing)
		}
		todo = append(todo, "When you have verified the cluster, remove "+kept+".")
	}
	if j.IsUndo {
		r.Operator.Say("\nRestore %s is undone on this node, which stays held. What is left to do:", j.ID)
	} else {
		r.Operator.Say("\netcd is restored on this node, which stays held. What is left to do:")
	}
	for i, step := range todo {
		r.Operator.Say("  %d. %s", i+1, step)
	}
}
