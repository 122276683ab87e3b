package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/nodesource"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
)

// nodeSource is the manifest directory of a node that perch init imports.
type nodeSource struct {
	node nodeselect.Node
	// hasGuessedName is true if the node's name was taken from a file name.
	hasGuessedName bool
	// description states where the manifests were read from.
	description  string
	staticPodURL string // staticPodURL is the redacted value of --static-pod-url.

	dir string
	// dirAlias stands for dir in errors if dir is a temporary copy.
	dirAlias string

	leaveOut    []string
	unextracted []nodesource.SkippedFile
	scanned     nodesource.ScanResult
}

// stdinPath is the path that stands for standard input.
const stdinPath = "-"

// fromValue is a parsed value of --from.
type fromValue struct {
	node           string
	path           string
	hasGuessedName bool
}

func parseFrom(value string) fromValue {
	// A node name has no slash, so ./a=b is a path.
	if node, path, found := strings.Cut(value, "="); found && !strings.ContainsAny(node, `/\`) {
		return fromValue{node: node, path: path}
	}
	node := filepath.Base(value)
	for _, extension := range []string{".gz", ".tar", ".tgz"} {
		node = strings.TrimSuffix(node, extension)
	}
	return fromValue{node: node, path: value, hasGuessedName: true}
}

func (i *initOptions) validateFrom() error {
	var seen []fromValue
	for _, value := range i.from {
		from := parseFrom(value)
		isRepeated := func(other fromValue) bool { return other.node == from.node || other.path == from.path }
		if err := (nodeselect.Node{Name: from.node, Labels: i.node.Labels}).Validate(); err != nil {
			return fmt.Errorf("--from %s: %w\nto name the node, use --from NODE=PATH", value, err)
		}
		if from.path == "" {
			return fmt.Errorf("--from %s: the path is missing; use --from NODE=PATH", value)
		}
		if slices.ContainsFunc(seen, isRepeated) {
			return fmt.Errorf("--from %s: an earlier --from has the same node or path; use --from NODE=PATH once for each node", value)
		}
		seen = append(seen, from)
	}
	return nil
}

// openSources returns a directory for each node. The caller must call closeSources, even after an error.
func (i *initOptions) openSources(ctx context.Context) ([]*nodeSource, error) {
	if len(i.from) == 0 {
		source, err := i.openLocalSource(ctx)
		return []*nodeSource{source}, err
	}
	var sources []*nodeSource
	for _, value := range i.from {
		from := parseFrom(value)
		source := &nodeSource{
			node:           nodeselect.Node{Name: from.node, Labels: i.agentLabels},
			hasGuessedName: from.hasGuessedName,
			description:    from.path,
			dir:            from.path,
		}
		sources = append(sources, source)
		if err := source.openCopy(i.stdin); err != nil {
			return sources, fmt.Errorf("--from %s: %w\nnothing was written", value, err)
		}
	}
	return sources, nil
}

func (i *initOptions) openLocalSource(ctx context.Context) (*nodeSource, error) {
	source := &nodeSource{
		node:        nodeselect.Node{Name: i.node.Name, Labels: i.agentLabels, Vars: i.agentVars},
		description: i.manifestDir,
		dir:         i.manifestDir,
	}
	if _, err := os.Stat(i.manifestDir); errors.Is(err, fs.ErrNotExist) {
		return source, fmt.Errorf("%w; specify the kubelet's manifest directory with --manifests DIRECTORY, or a copy from a node with --from NODE=PATH", err)
	}
	if i.staticPodURL == "" {
		return source, nil
	}
	mergedDir, err := nodesource.MergeSources(ctx, i.manifestDir, i.staticPodURL)
	if mergedDir != "" {
		source.dir = mergedDir
		source.dirAlias = "(manifest directory or URL)"
	}
	if err != nil {
		return source, fmt.Errorf("%w\nnothing was written", err)
	}
	source.staticPodURL = sanitize.URL(i.staticPodURL, sanitize.Mask)
	source.description = i.manifestDir + " and " + source.staticPodURL
	return source, nil
}

// openCopy extracts the source into a temporary directory, unless it is a directory already.
func (s *nodeSource) openCopy(stdin io.Reader) error {
	archive := stdin
	if s.dir == stdinPath {
		s.description = "standard input"
	} else {
		file, err := os.Open(s.dir)
		if err != nil {
			return err
		}
		defer file.Close() //nolint:errcheck // The file is only read.
		if info, err := file.Stat(); err != nil || info.IsDir() {
			return err
		}
		archive = file
	}
	dir, err := os.MkdirTemp("", "perch-init-")
	if err != nil {
		return err
	}
	s.dir = dir
	s.dirAlias = "(" + s.description + ")"
	s.unextracted, err = nodesource.ExtractArchive(archive, dir)
	return err
}

// closeSources removes the temporary directories, and returns err without their paths.
func closeSources(sources []*nodeSource, err error) error {
	for _, s := range sources {
		if s.dirAlias == "" {
			continue
		}
		os.RemoveAll(s.dir) //nolint:errcheck // The directory is a temporary copy.
		if err != nil {
			err = errors.New(strings.NewReplacer(s.dir+string(filepath.Separator), s.dirAlias+" ", s.dir, s.dirAlias).Replace(err.Error()))
		}
	}
	return err
}

// scanSources reads the manifests of all nodes. A value of --leave-out or --allow-secrets must apply to at least one node.
func (i *initOptions) scanSources(sources []*nodeSource) error {
	for _, s := range sources {
		s.leaveOut = selectApplicable(i.leaveOut, s, sources, func(s *nodeSource, file string) bool {
			_, err := os.Lstat(filepath.Join(s.dir, file))
			return err == nil
		})
		var err error
		if s.scanned, err = nodesource.ScanDir(s.dir, s.node.Name, s.leaveOut); err != nil {
			return err
		}
		s.scanned.SkippedFiles = append(s.scanned.SkippedFiles, s.unextracted...)
	}
	for _, s := range sources {
		allowed := selectApplicable(i.allowedSecrets, s, sources, func(s *nodeSource, location string) bool {
			return slices.Contains(scaffold.FindSecretLocations(s.scanned.Manifests), location)
		})
		if err := scaffold.CheckSecrets(s.dir, s.scanned.Manifests, allowed); err != nil {
			return err
		}
		if len(s.scanned.Manifests) == 0 {
			return fmt.Errorf("%s contains no static Pods to import%s\nto start a repository without any Pod, use --empty", s.dir, formatSkippedFiles(s.scanned.SkippedFiles))
		}
		if name := scaffold.FindKubeadmNodeName(s.scanned.Manifests); s.hasGuessedName && name != "" && name != s.node.Name {
			return fmt.Errorf("--from %s: the file name suggests node %s, but its etcd member is named %q; "+
				"pass the name that kubectl get nodes shows, as in --from NODE=%[1]s\nnothing was written", s.description, s.node.Name, name)
		}
	}
	return nil
}

// selectApplicable returns the values of a flag without those that apply only to other sources.
func selectApplicable(values []string, source *nodeSource, all []*nodeSource, applies func(*nodeSource, string) bool) []string {
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool {
		return !applies(source, value) && slices.ContainsFunc(all, func(other *nodeSource) bool { return applies(other, value) })
	})
}

// validateLeaveOut rejects --leave-out for a Pod that the repository already assigns to this node, because the agent would
// remove a manifest that it no longer renders.
func (s *nodeSource) validateLeaveOut(ctx context.Context, tree fs.FS) error {
	if len(s.leaveOut) == 0 {
		return nil
	}
	set, _ := agent.RenderManifests(ctx, tree, scaffold.WithListedLabels(tree, s.node)) //nolint:errcheck // A new node has no Pods, and Import reports other errors.
	for _, file := range s.leaveOut {
		if m := set.Of(file); m != nil {
			return fmt.Errorf("--leave-out %s: %s defines Pod %s for this node; "+
				"run init without this flag, or remove the Pod from the repository first", file, m.Overlay, m)
		}
	}
	return nil
}

// findEdits returns the manifests that were edited after perch had written them. The agent rewrites such a file even if a commit
// has the same content, because the stamp is that of the earlier content.
func (s *nodeSource) findEdits() (edits render.Manifests) {
	for _, m := range s.scanned.Manifests {
		if m.Stamp.Digest != "" && m.Stamp.Digest != m.Digest {
			edits = append(edits, m)
		}
	}
	return edits
}
