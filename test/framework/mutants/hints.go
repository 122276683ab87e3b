package main

import (
	"encoding/json"
	"os"
	"path/filepath"
)

// hintsFile is relative to the repository, and ignored by Git.
const hintsFile = ".suites/mutants.json"

// hints maps the name of a mutant to the test that has last killed it. That test runs first, so a hint only saves time.
type hints map[string]string

func readHints(root string) hints {
	var known hints
	data, err := os.ReadFile(filepath.Join(root, hintsFile))
	if err != nil || json.Unmarshal(data, &known) != nil || known == nil {
		return hints{}
	}
	return known
}

func (h hints) save(root string) error {
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	path := filepath.Join(root, hintsFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}
