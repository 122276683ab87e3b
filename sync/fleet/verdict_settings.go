package fleet

import (
	"cmp"
	"slices"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// Repository tells what Git knows about the agent settings of commits.
type Repository interface {
	// IsDescendant reports whether commit is known to descend from ancestor.
	IsDescendant(commit, ancestor string) bool
	// DigestSettings returns a value that identifies the agent settings in a revision, with the content of their files. It is
	// empty if there are none. It covers only the named node if the fleet file lists that, and otherwise all nodes.
	DigestSettings(revision, node string) (digest string, isKnown bool)
}

// noRepository stands in if the caller has no access to Git.
type noRepository struct{}

func (noRepository) IsDescendant(string, string) bool             { return false }
func (noRepository) DigestSettings(string, string) (string, bool) { return "", false }

// NodeSettings is the state of the agent settings on a node that runs a commit or a descendant.
type NodeSettings struct {
	Node string `json:"node"`
	state.SettingsStatus
	// IsAwaited is true if the node does not count as running the commit until it has applied them.
	IsAwaited bool `json:"awaited,omitempty"`
}

// IsBroken reports whether the node has tried the settings without success.
func (s NodeSettings) IsBroken() bool {
	return s.State == state.SettingsFailing || s.State == state.SettingsFailed
}

// DescribeProblem returns the reason why the settings are not in use, or "" if they are.
func (s NodeSettings) DescribeProblem() string {
	subject := "the agent settings of commit " + sanitize.ShortHash(s.Commit)
	reason := cmp.Or(s.Reason, "no reason was published")
	switch s.State {
	case state.SettingsApplied:
		return ""
	case state.SettingsFailed:
		return subject + " do not work: " + reason
	case state.SettingsFailing:
		return subject + " do not work yet: " + reason
	default:
		return subject + " are pending: " + reason
	}
}

// ListAwaitedSettings returns the nodes that only their agent settings keep from counting.
func (v Verdict) ListAwaitedSettings() []NodeSettings {
	return slices.DeleteFunc(slices.Clone(v.Settings), func(s NodeSettings) bool { return !s.IsAwaited })
}

// settingsJudge decides whether the agent settings of a node count against a commit.
type settingsJudge struct {
	fleet  Fleet
	git    Repository
	commit string
	// includesCommit reports whether another commit is that commit or a descendant.
	includesCommit func(other string) bool
}

func newSettingsJudge(f Fleet, commit string, isDescendant func(other string) bool) settingsJudge {
	j := settingsJudge{fleet: f, git: f.Repository, commit: commit}
	j.includesCommit = func(other string) bool { return other == commit || (other != "" && isDescendant(other)) }
	if j.git == nil {
		j.git = noRepository{}
	}
	return j
}

// addSettings records the settings of a node that has the commit's manifests, and reports whether they let the node count.
func (v *Verdict) addSettings(j settingsJudge, node, running string, current *state.SettingsStatus) (isSettled bool) {
	if current == nil {
		return true
	}
	s := NodeSettings{Node: node, SettingsStatus: *current}
	isExcused := s.IsBroken() && j.belongToOtherCommit(s.Commit, running)
	s.IsAwaited = s.State != state.SettingsApplied && !isExcused
	if s.State != state.SettingsApplied || len(s.Overridden) > 0 {
		v.Settings = append(v.Settings, s)
	}
	return !s.IsAwaited
}

// belongToOtherCommit reports whether the commit is known to have left alone the settings that a node has had since first.
func (j settingsJudge) belongToOtherCommit(first, running string) bool {
	if j.precedesCommit(first, running) {
		return true
	}
	if !j.haveSameSettings(j.commit, j.commit+"^", "") {
		return false
	}
	if j.includesCommit(first) && j.haveOtherSettings(j.commit, first) {
		return true
	}
	// The node may have skipped the commit with which the same settings have failed on another node. Without such a node, the
	// commit was probably pushed together with the settings, and its wait is the only one.
	return slices.ContainsFunc(j.fleet.Members, func(m Member) bool {
		broken := m.listBrokenSettings()
		return len(broken) > 0 && j.precedesCommit(broken[0].Commit, m.Commit) && j.haveSameSettings(broken[0].Commit, first, "")
	})
}

// precedesCommit reports whether a commit that a node has run is known to be earlier than the commit.
func (j settingsJudge) precedesCommit(first, running string) bool {
	return first != j.commit && (running == j.commit || j.git.IsDescendant(j.commit, first))
}

func (j settingsJudge) haveSameSettings(a, b, node string) bool {
	isSame, isKnown := j.compareSettings(a, b, node)
	return isKnown && isSame
}

func (j settingsJudge) haveOtherSettings(a, b string) bool {
	isSame, isKnown := j.compareSettings(a, b, "")
	return isKnown && !isSame
}

func (j settingsJudge) compareSettings(a, b, node string) (isSame, isKnown bool) {
	if a == b {
		return true, true
	}
	digestA, isKnownA := j.git.DigestSettings(a, node)
	digestB, isKnownB := j.git.DigestSettings(b, node)
	return digestA == digestB, isKnownA && isKnownB
}

// hasSettingsOfCommit reports whether an outsider has received the commit's settings. It may have the commit's manifests from an
// earlier commit, because the settings are in no digest.
func (j settingsJudge) hasSettingsOfCommit(o Outsider) bool {
	if j.includesCommit(o.confirmedCommit()) {
		return true
	}
	if digest, isKnown := j.git.DigestSettings(j.commit, o.Name); isKnown && digest == "" && o.Settings == nil {
		return true
	}
	return j.haveSameSettings(o.confirmedCommit(), j.commit, o.Name)
}

// listFailures returns the nodes on which the commit's own settings do not work, or did not until others replaced them.
func (j settingsJudge) listFailures() (failures []Failure) {
	add := func(node, running string, broken []NodeSettings) {
		for _, s := range broken {
			if s.State != state.SettingsFailed || !j.includesCommit(s.Commit) {
				continue
			}
			if j.haveSameSettings(j.commit, s.Commit, "") && !j.belongToOtherCommit(s.Commit, running) {
				failures = append(failures, Failure{Node: node, Reason: s.Reason, IsSettings: true, outcome: lifecycle.Refused})
				return
			}
		}
	}
	for _, m := range j.fleet.Members {
		add(m.Name, m.Commit, m.listBrokenSettings())
	}
	for _, o := range j.fleet.Outsiders {
		add(o.Name, o.confirmedCommit(), Member{Settings: o.Settings}.listBrokenSettings())
	}
	return failures
}

// listBrokenSettings returns the member's current settings if they do not work, and then the earlier ones that have failed.
func (m Member) listBrokenSettings() (broken []NodeSettings) {
	if m.Settings != nil {
		if current := (NodeSettings{SettingsStatus: *m.Settings}); current.IsBroken() {
			broken = append(broken, current)
		}
	}
	for _, failure := range m.SettingsFailures {
		if m.Settings == nil || m.Settings.Commit != failure.Commit {
			earlier := state.SettingsStatus{Commit: failure.Commit, State: state.SettingsFailed, Reason: failure.Reason}
			broken = append(broken, NodeSettings{SettingsStatus: earlier})
		}
	}
	return broken
}

func compareNodeSettings(a, b NodeSettings) int { return rule.CompareNames(a.Node, b.Node) }
