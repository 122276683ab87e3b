package restore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

func (r *Runner) showPlan(p *plan) {
	show := r.Operator.PrintField
	show("Source", p.source.Location)
	show("Note", p.source.Caveat())
	if contents := p.source.Contents; contents != nil {
		explain.DescribeBackup(contents.Description, show)
	} else {
		show("etcd", fmt.Sprintf("%s, revision %d, %s", p.source.ClusterVersion, p.source.Revision, explain.FormatSize(p.source.SizeBytes)))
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
	show("Keeps", r.describeOwnManifests(p))
	show("Stops", strings.Join(pods, ", "))
	show("Old data", "is kept in "+filepath.Join(p.journal.DataDir, p.journal.Outgoing)+"; the cluster loses all writes that the source lacks")
	if controlplane.IsEtcdHost(p.manifests.ListPods()) && r.request.Join == "" {
		show("First", holdAdvice)
	}
}

// describeOwnManifests names the manifests that differ from those in a backup of this node, or returns an empty string.
func (r *Runner) describeOwnManifests(p *plan) string {
	contents := p.source.Contents
	if contents == nil || contents.Description.Node != r.machine.Config.Node.Name {
		return ""
	}
	var files []string
	for _, m := range p.manifests {
		file, isSaved := contents.FindFile(filepath.Join(contents.Description.ManifestDir, m.File))
		if saved, err := render.Parse(m.File, file.Data); isSaved && (err != nil || saved.Digest != m.Digest) {
			files = append(files, m.File)
		}
	}
	if len(files) == 0 {
		return ""
	}
	return "this node's own " + strings.Join(files, ", ") + ", although the backup has other versions"
}

func joinNames(members []state.EtcdMember, separator string) string {
	names := lists.Map(members, func(m state.EtcdMember) string { return m.Name })
	return strings.Join(names, separator)
}

// printCommandForOthers prints the command with which the other members join the restore.
func (r *Runner) printCommandForOthers() {
	j, request := r.journal, r.request
	if len(j.Members) < 2 || request.Join != "" || request.CancelUndo {
		return
	}
	if request.Undo {
		if j.IsUndo && j.WasServed {
			r.Operator.Reportf("\nRun this command on all other members now, if it does not run there yet.\n\n  %s\n", shell.Join(r.appendOptions("perch", "etcd", "restore", "--undo")))
		}
		return
	}
	words := []string{"perch", "etcd", "restore", request.Backup, "--join", j.ID, "--members", formatMembers(etcd.ToMembers(j.Members))}
	r.Operator.Reportf("\nRun this command on all other members now, at the same time. Copy any file that it needs there first.\n\n  %s\n", shell.Join(r.appendOptions(words...)))
}

// appendOptions adds the flags of the request that the other nodes need too.
func (r *Runner) appendOptions(words ...string) []string {
	for _, file := range r.request.IdentityFiles {
		words = append(words, "--identity", file)
	}
	if len(r.request.ConfirmedOff) > 0 {
		words = append(words, "--confirm-off", strings.Join(r.request.ConfirmedOff, ","))
	}
	if r.request.AcceptsOldCA {
		words = append(words, "--accept-old-ca")
	}
	if r.request.IgnoresDrill {
		words = append(words, "--ignore-drill")
	}
	return words
}

func (r *Runner) printNextSteps(steps []string) {
	j := r.journal
	if r.request.CancelUndo {
		r.printSteps("The undo is canceled", append(steps, "Run `perch plan`, and then `perch release`."))
		return
	}
	others, held, page := "worker", "control-plane node", "docs/nodes.md"
	if r.isEtcdHost() {
		others, held, page = "worker and control-plane node", "etcd host and control-plane node", "docs/external-etcd.md"
	}
	steps = append(steps, "Restart the kubelet on every "+others+", and any controller that misbehaves. They have cached the data from before.")
	if len(j.LeftOut) > 0 && !j.IsUndo {
		steps = append(steps, "Keep "+joinNames(j.LeftOut, " and ")+" off. Delete their Nodes, and add them again with empty data as "+page+" describes.")
	}
	for _, m := range j.Members {
		if !j.IsUndo && slices.Contains(r.listConfirmedOff(), m.Name) {
			steps = append(steps, "If `perch etcd status` shows "+m.Name+" as down, keep it off, "+replaceMemberAdvice+".")
		}
	}
	steps = append(steps, "Run `perch plan` and `perch fleet status`, and repeat any pause that is missing. Then run `perch release` on each "+held+".")
	if r.isFleetPaused {
		steps = append(steps, "The fleet is paused. If the other nodes may apply the newest commit, run `perch fleet resume`.")
	}
	if stored, err := state.Read(r.machine.Config.State.Dir); err == nil && stored.Confirmed == nil {
		steps = append(steps, "If the fleet file has `agents`, this machine copies no backup until its key can decrypt their files. Add the public key "+
			"that `perch setup` prints to .sops.yaml, and continue with \"Get a backup to a new machine\" in docs/disaster.md.")
	}
	if kept := listKeptDirs(*j); len(kept) > 0 {
		steps = append(steps, "When you have verified the cluster, remove "+strings.Join(kept, " and ")+".")
	}
	if r.request.Undo {
		r.printSteps("The restore is undone", steps)
	} else {
		r.printSteps("etcd is restored", steps)
	}
}

func (r *Runner) printSteps(result string, steps []string) {
	r.Operator.Reportf("\n%s on this node, which stays held. What is left to do:", result)
	for i, step := range steps {
		r.Operator.Reportf("  %d. %s", i+1, step)
	}
}

// listKeptDirs returns the paths of all directories in which restores have kept data.
func listKeptDirs(j state.Restore) (paths []string) {
	entries, _ := os.ReadDir(j.DataDir) // The list is only advice.
	for _, entry := range entries {
		if !datedDirPattern.MatchString(entry.Name()) || !exists(filepath.Join(j.DataDir, entry.Name(), memberDir)) {
			continue
		}
		paths = append(paths, filepath.Join(j.DataDir, entry.Name()))
		if j.WALDir != "" {
			paths = append(paths, filepath.Join(j.WALDir, entry.Name()))
		}
	}
	return paths
}
