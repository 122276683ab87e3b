package clusterdir

import (
	"errors"
	"io/fs"
	"path"
	"regexp"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
)

// Agent configurations, workflows and Flux objects are also named perch.yaml. The patterns tell a fleet file from them even
// if it is not valid YAML, or if one of its first two fields has a typo.
var (
	fleetKindPattern  = regexp.MustCompile(`(?m)(^|[{,]\s*)["']?kind["']?: *["']?` + nodeselect.Kind + `\b`)
	otherKindPattern  = regexp.MustCompile(`kind["']?: *["']?(AgentConfiguration|Inventory)\b`)
	apiVersionPattern = regexp.MustCompile(`(?m)(^|[{,]\s*)["']?apiVersion["']?: *["']?perch/`)
)

// IsFleetFile reports whether a file is meant to be a fleet file.
func IsFleetFile(data []byte) bool {
	return fleetKindPattern.Match(data) || (apiVersionPattern.Match(data) && !otherKindPattern.Match(data))
}

// Find returns the directories of all fleet files in a repository, in lexical order. It skips unreadable directories, which
// cannot hold a working cluster.
func Find(repository fs.FS) (dirs []string, err error) {
	err = fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, gitsrc.ErrDamagedCache), err != nil && name == ".":
			return err
		case err != nil:
			return nil //nolint:nilerr // The directory is skipped.
		case entry.IsDir() && entry.Name() == ".git":
			return fs.SkipDir
		case entry.IsDir() || entry.Name() != nodeselect.File:
			return nil
		}
		data, err := fs.ReadFile(repository, name)
		if errors.Is(err, gitsrc.ErrDamagedCache) {
			return err
		}
		if dir, cleanErr := Clean(path.Dir(name)); cleanErr == nil && (IsFleetFile(data) || err != nil) {
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs, err
}
