package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The overlay adds package mutation to the product's module at this place.
const (
	mutationFile   = "internal/mutation/mutation.go"
	mutationImport = `; import "github.com/perch-gitops/perch/internal/mutation"`
)

//go:embed mutation/mutation.go
var mutationSource string

// project describes the code to mutate.
type project struct {
	root         string
	targets      []target
	equivalents  map[string]string
	dividedTests []string
	// minTimeout replaces defaultMinTimeout, unless it is zero.
	minTimeout time.Duration
}

// sourceFile is a file of the product.
type sourceFile struct {
	*ast.File
	target *target
	// path is relative to the repository.
	path, text string
}

func (f *sourceFile) offset(pos token.Pos) int { return int(pos - f.FileStart) }

// quote returns the source of a node on one line.
func (f *sourceFile) quote(node ast.Node) string {
	return strings.Join(strings.Fields(f.text[f.offset(node.Pos()):f.offset(node.End())]), " ")
}

// mutant is one removed safeguard. Its switch consists of two texts around a part of a file, so that switches can be nested, and
// line numbers stay the same.
type mutant struct {
	number int
	// name consists of the scope and the edit. It has no line number, so that it outlasts other edits of the file.
	name, scope, location string
	file                  *sourceFile
	start, end            int
	before, after         string

	isEquivalent bool
	killedBy     string
	// killOutput is the output of the tests that have failed with the mutant.
	killOutput []byte
}

// findMutants returns all mutants. It fails if the lists name a function or a mutant that no longer exists.
func (p project) findMutants() ([]*mutant, error) {
	f := &finder{nameCounts: map[string]int{}}
	for i := range p.targets {
		files, err := p.parsePackage(&p.targets[i])
		if err != nil {
			return nil, err
		}
		f.files = append(f.files, files...)
	}
	f.search()
	var errs []error
	for _, t := range p.targets {
		for _, function := range t.conditions {
			if !slices.ContainsFunc(f.mutants, func(m *mutant) bool { return m.scope == t.dir+" "+function }) {
				errs = append(errs, fmt.Errorf("%s has no function %s with a condition; update targets.go", t.dir, function))
			}
		}
	}
	for name := range p.equivalents {
		i := slices.IndexFunc(f.mutants, func(m *mutant) bool { return m.name == name })
		if i < 0 {
			errs = append(errs, fmt.Errorf("there is no mutant %q; update equivalents.go", name))
			continue
		}
		f.mutants[i].isEquivalent = true
	}
	return f.mutants, errors.Join(errs...)
}

func (p project) parsePackage(t *target) (files []*sourceFile, err error) {
	entries, err := os.ReadDir(filepath.Join(p.root, t.dir))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(t.dir, entry.Name())
		if filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(p.root, path))
		if err != nil {
			return nil, err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, &sourceFile{File: parsed, target: t, path: path, text: string(text)})
	}
	return files, nil
}

// writeOverlay writes the files with the switches into a directory, and returns the argument of `go test -overlay`.
func writeOverlay(dir string, mutants []*mutant) (string, error) {
	byFile := map[*sourceFile][]*mutant{}
	for _, m := range mutants {
		byFile[m.file] = append(byFile[m.file], m)
	}
	texts := map[string]string{mutationFile: mutationSource}
	for file, own := range byFile {
		texts[file.path] = file.insertSwitches(own)
	}
	replacements := map[string]string{}
	for path, text := range texts {
		replacements[path] = filepath.Join(dir, strings.ReplaceAll(path, "/", "-"))
		if err := os.WriteFile(replacements[path], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	data, err := json.Marshal(struct{ Replace map[string]string }{replacements})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, data, 0o600)
}

func (f *sourceFile) insertSwitches(mutants []*mutant) string {
	slices.SortStableFunc(mutants, func(a, b *mutant) int { return cmp.Compare(b.end-b.start, a.end-a.start) }) // Outer switches come first.
	openings := map[int]string{f.offset(f.Name.End()): mutationImport}
	closings := map[int]string{}
	for _, m := range mutants {
		openings[m.start] += m.before
		closings[m.end] = m.after + closings[m.end]
	}
	var text strings.Builder
	for i := range len(f.text) {
		text.WriteString(closings[i] + openings[i] + f.text[i:i+1])
	}
	return text.String()
}
