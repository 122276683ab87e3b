package render

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// maxAgentFileBytes leaves room for the largest secret that an agent reads, after sops has encoded it.
const maxAgentFileBytes = 256 << 10

// AgentSettings holds the unchecked section "agents" of a fleet file, with the files that it names. The zero value has no
// settings.
type AgentSettings struct {
	// Text is the section as JSON.
	Text json.RawMessage
	// FleetFile is the whole fleet file, in which problems are located.
	FleetFile []byte
	// Files has an entry for each result of ListAgentFiles.
	Files map[string]AgentFile
}

// AgentFile is a file that the agent settings name.
type AgentFile struct {
	Content []byte
	// Problem explains why the file is unusable, or is empty.
	Problem string
}

// ReadAgentSettings reads the files of the agent settings from a tree, whose fleet file has been parsed from fleetFile. It
// returns an error only if the tree fails.
func ReadAgentSettings(ctx context.Context, tree fs.FS, fleetFile []byte, fleet nodeselect.Fleet) (AgentSettings, error) {
	if len(fleet.Agents) == 0 {
		return AgentSettings{}, nil
	}
	settings := AgentSettings{Text: fleet.Agents, FleetFile: fleetFile, Files: map[string]AgentFile{}}
	src := newTreeReader(ctx, tree, defaultLimits)
	for _, name := range ListAgentFiles(fleet) {
		content, err := readAgentFile(src, name)
		switch {
		case errors.Is(err, fs.ErrNotExist): // The name is not quoted, because it may be the credential itself.
			settings.Files[name] = AgentFile{Problem: "names no file in the repository; the path is relative to the fleet file"}
		case errors.As(err, new(inputError)):
			settings.Files[name] = AgentFile{Problem: err.Error()}
		case err != nil:
			return AgentSettings{}, fmt.Errorf("read the files of the agent settings: %w", err)
		default:
			settings.Files[name] = AgentFile{Content: content}
		}
	}
	return settings, nil
}

// readAgentFile checks the size first, because a commit fails to open a file that exceeds its own limit.
func readAgentFile(src *treeReader, name string) ([]byte, error) {
	if _, err := src.fileType(name); err != nil {
		return nil, err
	}
	info, err := fs.Stat(src.tree, name)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() && info.Size() > maxAgentFileBytes {
		return nil, inputError(fmt.Sprintf("%q exceeds the limit of %d bytes", name, maxAgentFileBytes))
	}
	return src.readFile(name)
}

// ListAgentFiles returns the sorted and cleaned relative paths that the agent settings name, whether or not they exist.
// Those are the values of all fields whose names end in "File".
func ListAgentFiles(fleet nodeselect.Fleet) (names []string) {
	var visit func(field string, value any)
	visit = func(field string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, child := range value {
				if key != "nodeSelector" { // Its keys are labels.
					visit(key, child)
				}
			}
		case []any:
			for _, child := range value {
				visit("", child)
			}
		case string:
			if strings.HasSuffix(field, "File") && value != "" && !path.IsAbs(value) {
				names = append(names, path.Clean(value))
			}
		}
	}
	var settings any
	if json.Unmarshal(fleet.Agents, &settings) == nil {
		visit("", settings)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
