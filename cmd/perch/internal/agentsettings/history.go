package agentsettings

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// History compares the settings of commits, as fleet.Repository requires. It caches what it could not read too, so it serves
// one look at a fleet. It opens the repository only if it is asked.
type History struct {
	ctx                context.Context //nolint:containedctx // A History lives no longer than one request.
	gitDir, clusterDir string
	repository         *gitsrc.Repository
	descendants        map[[2]string]bool
	revisions          map[string]*revisionSettings
}

// revisionSettings holds the settings of one commit.
type revisionSettings struct {
	fleet  nodeselect.Fleet
	source render.AgentSettings
}

// NewHistory returns the history of the cluster in clusterDir of the repository in gitDir. It knows nothing if gitDir is empty.
func NewHistory(ctx context.Context, gitDir, clusterDir string) *History {
	return &History{
		ctx:         ctx,
		gitDir:      gitDir,
		clusterDir:  clusterDir,
		descendants: map[[2]string]bool{},
		revisions:   map[string]*revisionSettings{},
	}
}

// IsDescendant reports whether commit is known to descend from ancestor.
func (h *History) IsDescendant(commit, ancestor string) bool {
	key := [2]string{commit, ancestor}
	if _, isCached := h.descendants[key]; !isCached && h.open() {
		isDescendant, err := h.repository.IsDescendant(h.ctx, commit, ancestor)
		h.descendants[key] = err == nil && isDescendant
	}
	return h.descendants[key]
}

// DigestSettings returns a value that identifies the settings in a revision, with the content of their files. It is empty if
// there are none. It covers only the named node if the fleet file lists that, and otherwise all nodes.
func (h *History) DigestSettings(revision, nodeName string) (digest string, isKnown bool) {
	settings, isCached := h.revisions[revision]
	if !isCached {
		settings = h.read(revision)
		h.revisions[revision] = settings
	}
	if settings == nil || len(settings.source.Text) == 0 {
		return "", settings != nil
	}
	source := settings.source
	if node, isListed := settings.fleet.FindNode(nodeName); isListed {
		if entries, err := Parse(source); err == nil { // Invalid settings fail on every node.
			return digestSelected(Select(entries, node), source.Files)
		}
	}
	return digestFiles(source.Text, slices.Sorted(maps.Keys(source.Files)), source.Files), true
}

func (h *History) open() bool {
	if h.repository == nil && h.gitDir != "" {
		if repository, err := gitsrc.OpenRepository(h.gitDir, gitsrc.Limits{}); err == nil {
			h.repository = repository
		}
	}
	return h.repository != nil
}

// read returns nil if the revision or its fleet file cannot be read.
func (h *History) read(revision string) *revisionSettings {
	if !h.open() {
		return nil
	}
	commit, err := h.repository.Commit(revision)
	if err != nil {
		return nil
	}
	tree := clusterdir.Open(commit.FS(), h.clusterDir)
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nil
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		return nil
	}
	source, err := render.ReadAgentSettings(h.ctx, tree, data, fleet)
	if err != nil {
		return nil
	}
	return &revisionSettings{fleet: fleet, source: source}
}

func digestSelected(settings Settings, files map[string]render.AgentFile) (digest string, isKnown bool) {
	text, err := json.Marshal(settings)
	if err != nil || string(text) == "{}" {
		return "", err == nil
	}
	var names []string
	for _, file := range settings.ListFiles() {
		names = append(names, path.Clean(*file.Name))
	}
	return digestFiles(text, names, files), true
}

func digestFiles(text []byte, names []string, files map[string]render.AgentFile) string {
	content := slices.Clone(text)
	for _, name := range names {
		content = fmt.Appendf(content, "\n%x", sha256.Sum256(files[name].Content))
	}
	return fmt.Sprintf("%x", sha256.Sum256(content))
}
