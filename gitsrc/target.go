package gitsrc

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/remote"
)

// target is the tracked branch, tag, semver range or commit.
type target struct {
	// ref is the full name of the branch or tag.
	ref         plumbing.ReferenceName
	semverRange *semver.Constraints
	commit      plumbing.Hash
	// name identifies the target in messages and in Accepted.Follows.
	name string
}

func (c Config) parseTarget() (target, error) {
	numSet := 0
	for _, field := range []string{c.Ref, c.Tag, c.Semver, c.Commit} {
		if field != "" {
			numSet++
		}
	}
	switch {
	case numSet == 0:
		return target{}, errors.New("ref must not be empty; specify a branch such as main, a tag, a semver range or a commit")
	case numSet > 1:
		return target{}, errors.New("ref, tag, semver and commit are mutually exclusive")
	case c.Ref != "":
		return parseBranchTarget(c.Ref)
	case c.Tag != "":
		return parseTagTarget(c.Tag)
	case c.Semver != "":
		versions, err := semver.NewConstraint(c.Semver)
		if err != nil {
			return target{}, fmt.Errorf("invalid semver range %q: %w; use a range such as \">=1.4 <2\"", c.Semver, err)
		}
		return target{semverRange: versions, name: "semver " + c.Semver}, nil
	}
	if err := ValidateCommit(c.Commit); err != nil {
		return target{}, err
	}
	hash := plumbing.NewHash(c.Commit)
	return target{commit: hash, name: "commit " + hash.String()}, nil
}

// parseBranchTarget parses a full or short branch name according to the rules of git check-ref-format and git branch.
func parseBranchTarget(ref string) (target, error) {
	name := plumbing.ReferenceName(ref)
	if !strings.HasPrefix(ref, "refs/") {
		name = plumbing.NewBranchReferenceName(ref)
	}
	if !name.IsBranch() {
		return target{}, fmt.Errorf("ref %q is not a branch; use a name such as main or refs/heads/main", ref)
	}
	short := name.Short()
	isReserved := short == "HEAD" || short == "@"
	if isReserved || name.Validate() != nil {
		return target{}, fmt.Errorf("ref %q is not a valid branch name", ref)
	}
	return target{ref: name, name: short}, nil
}

func parseTagTarget(short string) (target, error) {
	name := plumbing.NewTagReferenceName(strings.TrimPrefix(short, "refs/tags/"))
	if name.Validate() != nil {
		return target{}, fmt.Errorf("tag %q is not a valid tag name", short)
	}
	return target{ref: name, name: "tag " + name.Short()}, nil
}

// isPinned reports whether the target is a fixed commit, which can be resolved without a server.
func (t target) isPinned() bool { return !t.commit.IsZero() }

// refPrefix returns the prefix to request, so that the server lists only the matching refs.
func (t target) refPrefix() string {
	if t.semverRange != nil {
		return "refs/tags/"
	}
	return t.ref.String()
}

// selectRef returns the ref that matches the target.
func (t target) selectRef(refs []remote.Ref) (found remote.Ref, ok bool) {
	if t.semverRange != nil {
		return t.selectHighestVersion(refs)
	}
	for _, r := range refs {
		if r.Name == t.ref.String() {
			return r, true
		}
	}
	return found, false
}

// selectHighestVersion returns the tag with the highest version in the range. Semver treats v1.2.3 and 1.2.3 as equal,
// as well as versions that differ only in build metadata. Ties go to the name that sorts last, so that all nodes agree.
func (t target) selectHighestVersion(refs []remote.Ref) (best remote.Ref, ok bool) {
	var version *semver.Version
	for _, r := range refs {
		v, err := semver.StrictNewVersion(versionFromTag(r.Name))
		if err != nil || !t.semverRange.Check(v) {
			continue
		}
		isHigher := version == nil || v.GreaterThan(version)
		if isHigher || (v.Equal(version) && r.Name > best.Name) {
			best = r
			version = v
		}
	}
	return best, version != nil
}

func (t target) isTagBased() bool { return t.semverRange != nil || t.ref.IsTag() }

// refNamespace returns the prefix of all refs of the same kind as the target.
func (t target) refNamespace() string {
	if t.isTagBased() {
		return "refs/tags/"
	}
	return "refs/heads/"
}

// newRefNotFoundError returns an error that lists the existing refs. The most common cause is confusing main and
// master.
func (t target) newRefNotFoundError(refs []remote.Ref) error {
	kind := "branches"
	emptyHint := "it is empty or has too many branches to list; push a commit"
	if t.isTagBased() {
		kind = "tags"
		emptyHint = "no tags could be listed; push a tag"
	}
	wanted := t.ref.String()
	if t.semverRange != nil {
		wanted = fmt.Sprintf("tag matching the semver range %q", strings.TrimPrefix(t.name, "semver "))
	}
	var names []string
	for _, r := range refs {
		if short, ok := strings.CutPrefix(r.Name, t.refNamespace()); ok {
			names = append(names, short)
		}
	}
	slices.Sort(names)
	switch {
	case len(names) == 0:
		return &refNotFoundError{fmt.Sprintf("repository has no %s: %s", wanted, emptyHint)}
	case len(names) > 5:
		names = append(names[:5], "…")
	}
	return &refNotFoundError{fmt.Sprintf("repository has no %s; available %s: %s", wanted, kind, strings.Join(names, ", "))}
}
