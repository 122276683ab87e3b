// Package encryption plans the commits that enable encryption at rest or rotate its key, and edits a fleet repository for the
// first of them.
//
// Every API server must have a key before any of them encrypts with it, so a key is added in one commit and used in the next.
// The plan follows from the order and the names of the keys, and the time of the last edit, so it needs no stored state.
//
// The user's own sops reads and writes the configuration. Plaintext keys reach it only through pipes.
package encryption

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/sops"
)

// defaultResources lists the resources of a new configuration.
var defaultResources = []string{"secrets"}

// Request describes what the user has asked for.
type Request struct {
	// Rotate asks for a new key. Otherwise encryption is enabled.
	Rotate bool
	// Retire names a key, or identity, to remove instead.
	Retire string
	// Now is the time after which a new key is named.
	Now time.Time
}

// Cluster is the working tree of a cluster.
type Cluster struct {
	Files fs.FS
	// Dir is the location of Files on disk. sops searches for .sops.yaml from there upward.
	Dir    string
	Shared upgrade.SharedFiles
	Render upgrade.Renderer
}

// Step is a commit.
type Step struct {
	Subject string `json:"subject"`
	// Barrier is true if all nodes must run the previous commit first.
	Barrier bool `json:"barrier"`
}

// Plan holds the remaining steps, and the edits for the first of them.
type Plan struct {
	Steps []Step
	// Files holds the new content of each file, by its name in the cluster's directory.
	Files map[string][]byte
	// ConfigFile is the encrypted file, and ConfigPath is its path in the API server's container.
	ConfigFile, ConfigPath string
	// Keys names the keys after the first step. The first one encrypts.
	Keys []string
	// Recipients lists the age recipients of ConfigFile.
	Recipients []string
	// Resources lists the resources and wildcards that the keys apply to.
	Resources []string
	// OtherNodes lists the nodes of the fleet file that have no API server, and that no step changes.
	OtherNodes []string
}

// Prepare plans a request. It writes nothing to the repository. It returns an *upgrade.RefusalError for a cluster that it
// cannot edit safely.
func Prepare(ctx context.Context, cluster Cluster, request Request) (Plan, error) {
	fleet, err := cluster.Render(ctx, cluster.Files)
	if err != nil {
		return Plan{}, err
	}
	servers, source, err := findConfiguration(fleet)
	if err != nil {
		return Plan{}, err
	}
	var plan Plan
	switch {
	case source != nil:
		plan, err = editConfiguration(ctx, cluster, request, *source)
	case request.Rotate || request.Retire != "":
		return Plan{}, refuse("the API servers have no encryption configuration; run `perch encryption enable` first")
	default:
		plan, err = createConfiguration(ctx, cluster, fleet, servers, request.Now)
	}
	plan.OtherNodes = fleet.ListNodesWithoutAPIServer()
	return plan, err
}

// createConfiguration plans the first step for API servers without a configuration.
func createConfiguration(ctx context.Context, cluster Cluster, fleet upgrade.Fleet, servers []apiServer, now time.Time) (Plan, error) {
	if _, err := fs.Stat(cluster.Files, componentDir); err == nil {
		return Plan{}, refuse("%s exists, but no API server uses it; remove it if its keys have never been in use, "+
			"and otherwise add it to the components of the kustomization again", componentDir)
	}
	keys, steps := keyList{identityKey}.planNewKey(now)
	text, err := sopsCommand{dir: cluster.Dir}.encrypt(ctx, configFile, keys)
	if err != nil {
		return Plan{}, err
	}
	plan := Plan{Steps: steps, ConfigFile: configFile, ConfigPath: configPath, Keys: keys.listNames(), Resources: defaultResources}
	if plan.Recipients, err = sops.ListRecipients(configFile, text); err != nil {
		return Plan{}, err
	}
	plan.Files, err = addComponent(ctx, cluster, fleet, servers, text)
	return plan, err
}

// editConfiguration plans the next step for an existing configuration.
func editConfiguration(ctx context.Context, cluster Cluster, request Request, source configSource) (Plan, error) {
	if conflict := cluster.Shared.ExplainConflict(source.name); conflict != "" {
		return Plan{}, refuse("%s; give each cluster its own copy of the file first", conflict)
	}
	if !fs.ValidPath(source.name) {
		return Plan{}, refuse("%s is outside the directory of the cluster; move it there first", source.name)
	}
	command := sopsCommand{dir: cluster.Dir}
	config, err := command.decrypt(ctx, source.name, source.text)
	if err != nil {
		return Plan{}, err
	}
	editedAt, err := sops.ReadModificationTime(source.name, source.text)
	if err != nil {
		return Plan{}, err
	}
	keys, steps, err := config.keys.plan(request, editedAt)
	if err != nil {
		return Plan{}, fmt.Errorf("%s: %w", source.name, err)
	}
	plan := Plan{Steps: steps, ConfigFile: source.name, ConfigPath: source.path, Keys: keys.listNames(), Resources: config.listResources()}
	if plan.Recipients, err = sops.ListRecipients(source.name, source.text); err != nil || len(steps) == 0 {
		return plan, err
	}
	text, err := command.replaceKeys(ctx, source.name, source.text, config, keys)
	if err != nil {
		return Plan{}, err
	}
	plan.Files = map[string][]byte{source.name: text}
	_, err = cluster.Render(ctx, edit.NewTree(cluster.Files, plan.Files))
	return plan, err
}

// ListFiles returns the sorted names of the files that the first step changes.
func (p Plan) ListFiles() []string { return slices.Sorted(maps.Keys(p.Files)) }

// Write applies the first step to a cluster. If that fails, the files are restored.
func (p Plan) Write(cluster Cluster) error {
	return edit.NewTree(cluster.Files, p.Files).Write(cluster.Dir)
}

func refuse(format string, args ...any) error {
	return &upgrade.RefusalError{Reason: fmt.Sprintf(format, args...)}
}

// isStructured reports whether sops treats a file as YAML or JSON, in which it can replace single values.
func isStructured(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, path.Ext(name))
}
