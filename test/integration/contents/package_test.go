//go:build packages

// Package contents opens the packages that make packages has built, and wants exactly what the operator was promised in each.
package contents

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// built is one package, as it was built.
type built struct {
	path    string
	kind    string // deb or rpm
	arch    string // as Go calls it
	files   map[string]file
	config  []string          // files that an upgrade leaves as the operator has them
	scripts map[string]string // by their names in packaging/maintainer
}

// file is one file or folder of a package.
type file struct {
	mode  fs.FileMode
	owner string // user:group
	data  []byte
}

func (f file) digest() string {
	sum := sha256.Sum256(f.data)
	return hex.EncodeToString(sum[:])
}

// archNames are what the package formats call an architecture, in the names of their files.
var archNames = map[string]map[string]string{"deb": {"amd64": "amd64", "arm64": "arm64"}, "rpm": {"amd64": "x86_64", "arm64": "aarch64"}}

var all []built // read once: no test changes them

// packages opens those of each architecture in ARCHES, as packaging/build.sh reads it, and fails if one is missing.
func packages(t *testing.T) []built {
	t.Helper()
	if len(all) > 0 {
		return all
	}
	arches := strings.Fields(os.Getenv("ARCHES"))
	if len(arches) == 0 {
		arches = []string{"amd64", "arm64"}
	}
	for kind, names := range archNames {
		for _, arch := range arches {
			b := built{path: only(t, "*"+names[arch]+"."+kind), kind: kind, arch: arch}
			if kind == "deb" {
				readDeb(t, &b)
			} else {
				readRPM(t, &b)
			}
			all = append(all, b)
		}
	}
	return all
}

// only is the one file in the folder of packages that matches. PERCH_DIST names another folder than dist.
func only(t *testing.T, pattern string) string {
	t.Helper()
	dist := os.Getenv("PERCH_DIST")
	if dist == "" {
		dist = "../../../dist"
	}
	found, err := filepath.Glob(filepath.Join(dist, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%d packages match %s in %s (%v): run make packages", len(found), pattern, dist, err)
	}
	return found[0]
}

// each runs a test for every package.
func each(t *testing.T, test func(t *testing.T, b built)) {
	t.Helper()
	for _, b := range packages(t) {
		t.Run(b.kind+" "+b.arch, func(t *testing.T) { test(t, b) })
	}
}

// source is a file of the project.
func source(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// clean makes the name of an archive's member an absolute path.
func clean(name string) string { return filepath.Clean("/" + strings.TrimPrefix(name, ".")) }
