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

// Initialised is what init prints.
type Initialised struct {
	Folder   string                 `json:"folder"`
	Node     string                 `json:"node"`
	Overlay  string                 `json:"overlay"`
	Pods     []string               `json:"pods"`
	Digest   string                 `json:"digest"`            // of the node's revision
	Values   []string               `json:"values"`            // names of values that only this node has
	Patched  []string               `json:"patched"`           // Pods that differ from base in more than that
	Own      []string               `json:"own"`               // Pods that no other node has
	Absent   []string               `json:"absent"`            // Pods of base that this node does not run
	Starts   []string               `json:"starts,omitempty"`  // Pods that the repository has for this node, and that it does not run yet
	Pending  []string               `json:"pending,omitempty"` // Pods that this node runs from another commit, and that stay as the repository has them
	LeftOut  []scaffold.SkippedFile `json:"leftOut"`
	Comments []string               `json:"commentsLost"` // files whose comments are not in the repository

	scaffold.Omissions
	OmissionPatches []string `json:"omissionPatches,omitempty"` // the files that remove omissions for this node

	Downtimes []explain.Downtime `json:"downtimes,omitempty"` // that a setting would shorten; it is not in the repository, since Pods restart for it

	Files      []scaffold.MountedFile `json:"files,omitempty"`      // that Pods mount from this node
	OtherFiles []scaffold.MountedFile `json:"otherFiles,omitempty"` // those of them that the repository has with another content

	added     bool
	renewed   bool   // it was there already
	moved     bool   // base is what this node runs now
	withFiles bool   // they are in the repository
	from      string // the folder of the manifests
	url       string // where more of them are from
	agents    string // the node's settings for the agent's configuration
}

func leftOut(files []scaffold.SkippedFile) string {
	var text strings.Builder
	for _, f := range files {
		fmt.Fprintf(&text, "\n  %s: %s", f.File, f.Reason)
	}
	return text.String()
}

func (r Initialised) text(out io.Writer) error {
	if r.renewed {
		return r.renewedText(out)
	}
	w := &terminal.Writer{Out: out}
	if r.added {
		w.Printf("Added node %s to the repository in %s: %s, and its entry in perch.yaml.\n", r.Node, r.Folder, r.Overlay)
	} else {
		w.Printf("Made a fleet repository in %s, with node %s in %s.\n", r.Folder, r.Node, r.Overlay)
	}
	w.Printf("Pods: %s\n", strings.Join(r.Pods, ", "))
	for _, part := range []struct {
		what  string
		items []string
	}{
		{"This node's own values, in " + r.Overlay + "/values.yaml", r.Values},
		{"Different from base in more than that, and so patched for this node", r.Patched},
		{"Only in this node's overlay", r.Own},
		{"Pods of base that this node does not run", r.Absent},
		{"New on this node, since other overlays in perch.yaml are for it too", r.Starts},
		{"Comments are not kept of", r.Comments},
	} {
		if len(part.items) > 0 {
			w.Printf("%s: %s\n", part.what, strings.Join(part.items, ", "))
		}
	}
	if len(r.LeftOut) > 0 {
		w.Printf("Left out, and never touched by perch:%s\n", leftOut(r.LeftOut))
	}
	r.filesText(w)
	w.Printf("Rendered for this node it is what %s holds, digest by digest: the first perch run restarts no Pod.\n", r.from)
	if r.url != "" {
		w.Printf("perch leaves the Pods of %s alone until the kubelet has that as its staticPodURL no more.\n", r.url)
	}
	r.printOmissions(w)
	w.Printf("\nNext, look at it and push it:\n\n  cd %s\n", r.Folder)
	if !r.added {
		w.Printf("  git init -b main                         # unless it is a clone\n")
	}
	w.Printf("  git add -A && git commit -m 'take over %s'\n", r.Node)
	if !r.added {
		w.Printf("  git remote add origin URL\n")
	}
	w.Printf("  git push origin HEAD:main\n\nIn /etc/perch/perch.yaml of the node:\n\n  apiVersion: perch/v1alpha1\n  kind: AgentConfiguration\n")
	w.Printf("  source: {url: \"URL\", ref: main}\n%s\nThen, on the node:\n\n", r.agents)
	w.Printf("  perch plan                               # No changes.\n  systemctl enable --now perch\n")
	if len(r.Downtimes) > 0 && !r.added {
		w.Printf("\nOnce all nodes run perch, a commit of its own can shorten later restarts. These Pods restart for it:\n\n")
		for _, d := range r.Downtimes {
			w.Printf("  %s: %s\n", r.file(d.Pod), d)
		}
	}
	return w.Err
}

// filesText names the files that Pods mount: what is not in the repository changes with no push.
func (r Initialised) filesText(w *terminal.Writer) {
	plain, secret := []string{}, []string{}
	for _, f := range r.Files {
		if f.SecretReason == "" {
			plain = append(plain, f.String())
		} else {
			secret = append(secret, fmt.Sprintf("%s: %s", f, f.SecretReason))
		}
	}
	switch list := strings.Join(plain, ", "); {
	case len(plain) == 0:
	case r.withFiles:
		w.Printf("Files that Pods mount, as ConfigMaps in components/files, which says how to use them: %s\n", list)
	case r.added:
		w.Printf("Files that Pods mount from this node: %s\n", list)
	default:
		w.Printf("Files that Pods mount from this node, and that a push does not change: %s; --with-files makes ConfigMaps of them\n", list)
	}
	if len(secret) > 0 {
		w.Printf("Files that may hold secrets stay on the node. To manage one with perch, encrypt it with sops, or copy it yourself if it is harmless:\n  %s\n", strings.Join(secret, "\n  "))
	}
	for _, f := range r.OtherFiles {
		w.Printf("%s differs from the one in components/files: before you use that, give this node a ConfigMap of its own\n", f)
	}
}

// file is where the repository has a Pod.
func (r Initialised) file(pod string) string {
	folder := "base"
	if slices.Contains(r.Own, pod) {
		folder = r.Overlay
	}
	namespace, name, _ := strings.Cut(pod, "/")
	return folder + "/" + render.FileName(namespace, name)
}

// renewedText is for a node whose agent runs already.
func (r Initialised) renewedText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Took what node %s runs now into the repository in %s: no Pod of any node restarts for it.\n", r.Node, r.Folder)
	if r.moved {
		w.Printf("Most nodes run that by now, so it is in base; those that do not yet are patched in their overlays.\n")
	} else if len(r.Patched) > 0 {
		w.Printf("Different from base in more than its own values, and so patched in %s: %s\n", r.Overlay, strings.Join(r.Patched, ", "))
	}
	if len(r.Absent) > 0 {
		w.Printf("Pods of the repository that this node does not run, removed by a patch in %s: %s\n", r.Overlay, strings.Join(r.Absent, ", "))
	}
	if len(r.Starts) > 0 {
		w.Printf("The repository keeps these Pods, and perch will start them on this node unless you remove them: %s\n", strings.Join(r.Starts, ", "))
	}
	if len(r.Pending) > 0 {
		w.Printf("The repository keeps its own version of these Pods, which the node runs from another commit; perch will restart them: %s\n", strings.Join(r.Pending, ", "))
	}
	r.printOmissions(w)
	w.Printf("\nNext, look at it and push it:\n\n  cd %s\n  git diff\n  git add -A && git commit -m 'take in the upgrade of %s'\n  git push origin HEAD:main\n", r.Folder, r.Node)
	w.Printf("\nThen, on the node, if you hold it:\n\n  perch release\n")
	return w.Err
}

// agents returns the node's settings for the agent's configuration, as they were given to init.
func (i *initOptions) agents() string {
	node := i.node
	if !i.named {
		node.Name = ""
	}
	text, _ := json.Marshal(node) //nolint:errchkjson // texts can always be encoded, and YAML reads JSON
	if string(text) == "{}" {
		return ""
	}
	return "  node: " + string(text) + "\n"
}
