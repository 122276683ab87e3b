package repocmd

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/render"
)

// InitResult is the output of perch init.
type InitResult struct {
	Dir     string   `json:"folder"`
	Node    string   `json:"node"`
	Overlay string   `json:"overlay"`
	Pods    []string `json:"pods"`
	// Digest is the digest of the node's revision.
	Digest string `json:"digest"`
	// Values lists the keys of the node-specific values.
	Values []string `json:"values"`
	// PatchedPods lists the Pods that differ from the base in more than the node-specific values.
	PatchedPods []string `json:"patched"`
	// OverlayOnlyPods lists the Pods that are defined only in this node's overlay.
	OverlayOnlyPods []string `json:"own"`
	// AbsentPods lists the Pods of the base that this node does not run.
	AbsentPods []string `json:"absent"`
	// PodsToStart lists the Pods that the repository assigns to this node but that it does not run yet.
	PodsToStart []string `json:"starts,omitempty"`
	// PendingPods lists the Pods that this node runs from another commit. The repository keeps its version of them.
	PendingPods  []string               `json:"pending,omitempty"`
	SkippedFiles []scaffold.SkippedFile `json:"leftOut"`
	// CommentedFiles lists the manifests whose comments were not preserved.
	CommentedFiles []string `json:"commentsLost"`

	scaffold.Omissions
	// OmissionPatches lists the patch files that remove the omitted items for this node.
	OmissionPatches []string `json:"omissionPatches,omitempty"`

	// Downtimes lists the downtimes that a setting could reduce. The settings are not added to the repository, because
	// that would restart Pods.
	Downtimes []explain.Downtime `json:"downtimes,omitempty"`

	// MountedFiles lists the files that Pods mount from this node.
	MountedFiles []scaffold.MountedFile `json:"files,omitempty"`
	// ConflictingFiles lists the mounted files that exist in the repository with different content.
	ConflictingFiles []scaffold.MountedFile `json:"otherFiles,omitempty"`

	isExistingRepository bool
	isUpdate             bool   // The repository already contained the node.
	baseUpgraded         bool   // The base was upgraded to this node's versions.
	withFiles            bool   // The mounted files were copied into the repository.
	source               string // source describes where the manifests were read from.
	staticPodURL         string // staticPodURL is the redacted value of --static-pod-url.
	nodeConfig           string // nodeConfig is the node section to add to the agent configuration.
}

func formatSkippedFiles(files []scaffold.SkippedFile) string {
	var text strings.Builder
	for _, f := range files {
		fmt.Fprintf(&text, "\n  %s: %s", f.File, f.Reason)
	}
	return text.String()
}

func (r InitResult) printText(out io.Writer) error {
	if r.isUpdate {
		return r.printUpdate(out)
	}
	w := &terminal.Writer{Out: out}
	if r.isExistingRepository {
		w.Printf("Added node %s to the repository in %s: created %s and its entry in the fleet file.\n", r.Node, r.Dir, r.Overlay)
	} else {
		w.Printf("Created a fleet repository in %s, with node %s in %s.\n", r.Dir, r.Node, r.Overlay)
	}
	w.Printf("Pods: %s\n", strings.Join(r.Pods, ", "))
	for _, section := range []struct {
		title string
		items []string
	}{
		{"Node-specific values in " + r.Overlay + "/values.yaml", r.Values},
		{"Pods patched for this node because they differ from the base", r.PatchedPods},
		{"Pods only in this node's overlay", r.OverlayOnlyPods},
		{"Pods in the base that this node does not run", r.AbsentPods},
		{"Pods that other overlays will add to this node", r.PodsToStart},
		{"Files whose comments were not preserved", r.CommentedFiles},
	} {
		if len(section.items) > 0 {
			w.Printf("%s: %s\n", section.title, strings.Join(section.items, ", "))
		}
	}
	if len(r.SkippedFiles) > 0 {
		w.Printf("Skipped files, which perch will not manage:%s\n", formatSkippedFiles(r.SkippedFiles))
	}
	r.printMountedFiles(w)
	w.Printf("The rendered manifests match %s, so the first perch run restarts no Pod.\n", r.source)
	if r.staticPodURL != "" {
		w.Printf("perch does not manage the Pods from %s until you remove the kubelet's staticPodURL setting.\n", r.staticPodURL)
	}
	r.printOmissions(w)
	w.Printf("\nNext, review and push the repository:\n\n  cd %s\n", r.Dir)
	if !r.isExistingRepository {
		w.Printf("  git init -b main                         # skip this in a clone\n")
	}
	w.Printf("  git add -A && git commit -m 'Add node %s'\n", r.Node)
	if !r.isExistingRepository {
		w.Printf("  git remote add origin URL\n")
	}
	w.Printf("  git push origin HEAD:main\n\nWrite the agent configuration, /etc/perch/perch.yaml, on the node:\n\n")
	w.Printf("  apiVersion: perch/v1alpha1\n  kind: AgentConfiguration\n")
	w.Printf("  source: {url: \"URL\", ref: main}\n%s\nThen, on the node:\n\n", r.nodeConfig)
	w.Printf("  perch plan                               # No changes.\n  systemctl enable --now perch\n")
	if len(r.Downtimes) > 0 && !r.isExistingRepository {
		w.Printf("\nOnce all nodes run perch, you can reduce the downtime of future restarts in a separate commit, which restarts these Pods:\n\n")
		for _, d := range r.Downtimes {
			w.Printf("  %s: %s\n", r.manifestPath(d.Pod), d)
		}
	}
	return w.Err
}

// printMountedFiles lists the files that Pods mount, because a push cannot change a file that is not in the repository.
func (r InitResult) printMountedFiles(w *terminal.Writer) {
	var plain, secret []string
	for _, f := range r.MountedFiles {
		if f.SecretReason == "" {
			plain = append(plain, f.String())
		} else {
			secret = append(secret, fmt.Sprintf("%s: %s", f, f.SecretReason))
		}
	}
	switch list := strings.Join(plain, ", "); {
	case len(plain) == 0:
	case r.withFiles:
		w.Printf("Mounted files copied to ConfigMaps (see components/files for how to enable them): %s\n", list)
	case r.isExistingRepository:
		w.Printf("Files that Pods mount from this node: %s\n", list)
	default:
		w.Printf("Files that Pods mount from this node, which a push does not change: %s; use --with-files to convert them to ConfigMaps\n", list)
	}
	if len(secret) > 0 {
		w.Printf("Files that may contain secrets stay on the node. To manage one with perch, encrypt it with SOPS, "+
			"or copy it manually if it is not sensitive:\n  %s\n", strings.Join(secret, "\n  "))
	}
	for _, f := range r.ConflictingFiles {
		w.Printf("%s differs from the copy in components/files; give this node its own ConfigMap before you enable that component\n", f)
	}
}

// manifestPath returns the path of a Pod's manifest in the repository.
func (r InitResult) manifestPath(pod string) string {
	dir := "base"
	if slices.Contains(r.OverlayOnlyPods, pod) {
		dir = r.Overlay
	}
	namespace, name, _ := strings.Cut(pod, "/")
	return dir + "/" + render.FileName(namespace, name)
}

// printUpdate prints the result for a node that was already in the repository.
func (r InitResult) printUpdate(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Imported the current manifests of node %s into the repository in %s. The import restarts no Pod on any node.\n", r.Node, r.Dir)
	if r.baseUpgraded {
		w.Printf("Most nodes now run this version, so the base was upgraded. The remaining nodes are patched in their overlays.\n")
	} else if len(r.PatchedPods) > 0 {
		w.Printf("Pods patched in %s because they differ from the base: %s\n", r.Overlay, strings.Join(r.PatchedPods, ", "))
	}
	if len(r.AbsentPods) > 0 {
		w.Printf("Pods removed by a patch in %s because this node does not run them: %s\n", r.Overlay, strings.Join(r.AbsentPods, ", "))
	}
	if len(r.PodsToStart) > 0 {
		w.Printf("The repository keeps these Pods, and perch will start them on this node unless you remove them: %s\n", strings.Join(r.PodsToStart, ", "))
	}
	if len(r.PendingPods) > 0 {
		w.Printf("The node runs these Pods from another commit, so the repository keeps its own version and perch will restart them: %s\n",
			strings.Join(r.PendingPods, ", "))
	}
	r.printOmissions(w)
	w.Printf("\nNext, review and push the changes:\n\n  cd %s\n  git diff\n", r.Dir)
	w.Printf("  git add -A && git commit -m 'Import the upgrade of %s'\n  git push origin HEAD:main\n", r.Node)
	w.Printf("\nThen, if the node is held, release it:\n\n  perch release\n")
	return w.Err
}

// formatNodeConfig returns the node section of the agent configuration that corresponds to --node and --label, or "".
func (i *initOptions) formatNodeConfig() string {
	node := i.node
	if !i.hasNodeFlag {
		node.Name = ""
	}
	text, _ := json.Marshal(node) //nolint:errchkjson // Strings always encode, and JSON is valid YAML.
	if string(text) == "{}" {
		return ""
	}
	return "  node: " + string(text) + "\n"
}
