//go:build !next

package node

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// A node cannot pull images, so its tests fail on any other version, but only when their shards run. These tests fail at once.

// versionPattern matches a version of Kubernetes or of etcd in its first group, but no part of an address.
var versionPattern = regexp.MustCompile(`(?:^|[^\w.])(v1\.\d\d[\w.-]*|1\.[3-9]\d\.\d+[\w.-]*|v?3\.\d\.\d+[\w.-]*)`)

// checkVersions returns the number of versions in a text.
func checkVersions(t *testing.T, source, text string, available ...string) int {
	t.Helper()
	matches := versionPattern.FindAllStringSubmatch(text, -1)
	for _, match := range matches {
		if !slices.Contains(available, match[1]) {
			t.Errorf("%s names %s, but its tests have only images of %q; see versions.go", source, match[1], available)
		}
	}
	return len(matches)
}

// checkFiles checks the lines that match a pattern in the files below a directory, and returns the number of their versions.
func checkFiles(t *testing.T, dir, extension string, lines *regexp.Regexp, available ...string) (count int) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(testutil.FindRoot()), dir, func(file string, _ fs.DirEntry, err error) error {
		if err == nil && path.Ext(file) == extension {
			count += checkVersions(t, file, strings.Join(lines.FindAllString(manual.Read(t, file), -1), "\n"), available...)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return count
}

func parseTag(image string) string {
	_, tag, _ := strings.Cut(image, ":")
	return tag
}

func TestVersions_MatchTheManual(t *testing.T) {
	// The tests of all other sections expect no version.
	available := map[string][]string{
		"docs/upgrade.md#Upgrade by hand":              {KubernetesVersion},              // TestAnUpgradeAndAJoinAsTheyAreWritten
		"docs/operations.md#Plain kubeadm":             {KubernetesVersion, KubeadmEtcd}, // TestPlainKubeadmUpgrade_KeepsSettingsFromGit
		"docs/several-clusters.md#Upgrade one cluster": {KubernetesVersion},              // TestMonorepo_AdoptsAndUpgradesOneCluster
	}
	counts := map[string]int{}
	sections := manual.ListNeededBlocks(t)
	delete(sections, "docs/pull-requests.md#Check a change") // Its test starts no Pod.
	for section, blocks := range sections {
		counts[section] = checkVersions(t, section, strings.Join(blocks, "\n"), available[section]...)
	}
	for section := range available {
		if counts[section] == 0 {
			t.Errorf("found no version in %s", section)
		}
	}
}

func TestVersions_MatchTheExamples(t *testing.T) {
	images := regexp.MustCompile(`(?:image|newTag): .*`)
	examples, err := fs.Glob(os.DirFS(testutil.FindRoot()), "examples/*")
	if err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for _, dir := range examples {
		switch dir {
		case "examples/testdata":
		case "examples/monorepo": // Its clusters are about to be upgraded.
			counts[dir] = checkFiles(t, dir, ".yaml", images, PreviousKubernetes, PreviousKubeadmEtcd)
		default:
			counts[dir] = checkFiles(t, dir, ".yaml", images, KubernetesVersion, parseTag(Etcd37))
		}
	}
	for _, dir := range []string{"examples/fleet", "examples/self-hosted", "examples/monorepo"} {
		if counts[dir] == 0 {
			t.Errorf("found no version in %s", dir)
		}
	}
}

// Some tests spell out a tag of etcd, to edit their copy of an example.
func TestVersions_MatchTheTagsInTests(t *testing.T) {
	checkFiles(t, "test/e2e", ".go", regexp.MustCompile(`(?:etcd:|newTag: )[\w.-]+`), parseTag(Etcd36), parseTag(Etcd37))
}
