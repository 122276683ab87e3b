package attack

import "fmt"

// publishVersion signs a tag of the next version for each good commit.
func publishVersion(k *trust) func(*arena, hash) {
	return func(a *arena, h hash) { k.ssh.tag(a.repository, fmt.Sprintf("v1.%d.0", a.number), h) }
}

// versions are attacks by tags, on an arena that follows the highest version among signed tags.
func versions() group {
	k := &trust{}
	newest := func(a *arena) string { return fmt.Sprintf("v1.%d.0", a.number) }
	before := func(a *arena) string { return fmt.Sprintf("v1.%d.0", a.number-1) }
	// tag makes a ref that the mending takes away again.
	tag := func(a *arena, name string, h hash) {
		a.repository.point("refs/tags/"+name, h)
		a.after = func() { a.repository.remove("refs/tags/" + name) }
	}
	evilCommit := func(a *arena) hash { return a.commit(evil().write(a.repository), "attack", a.confirmed) }
	return group{name: "versions", settings: settings{
		prepare: func(a *arena) string { *k = *newTrust(a); return `semver: ">=1.0.0 <10.0.0", ` + k.source() },
		publish: func(a *arena, h hash) { publishVersion(k)(a, h) },
	}, rows: []attack{
		{"an old signed tag under the name of a new version", func(a *arena) { tag(a, "v9.0.0", a.repository.at("refs/tags/"+before(a))) }, "Refused", "tag-name", []string{"v9.0.0"}},
		{"a tag that nobody has signed", func(a *arena) { tag(a, "v9.0.0", a.tagObject("v9.0.0", evilCommit(a), "commit")) }, "Refused", "unsigned", nil},
		{"a plain tag of an unsigned commit", func(a *arena) {
			tag(a, "v9.0.0", a.repository.commit(evil().write(a.repository), "attack", a.confirmed))
		}, "Refused", "unsigned", nil},
		{"a tag signed with a key that nobody knows", func(a *arena) { tag(a, "v9.0.0", k.sshUnknown.tag(a.repository, "v9.0.0", evilCommit(a))) }, "Refused", "unknown-key", nil},
		{"a signed tag of an older commit under a higher version", func(a *arena) { tag(a, "v9.0.0", k.ssh.tag(a.repository, "v9.0.0", a.parent())) }, "Refused", "rewind", nil},
		{"a signed tag of an unrelated commit", func(a *arena) {
			tag(a, "v9.0.0", k.ssh.tag(a.repository, "v9.0.0", a.commit(evil().write(a.repository), "attack")))
		}, "Refused", "diverged", nil},
		{"a signed tag that was moved", func(a *arena) {
			name, before := newest(a), a.repository.at("refs/tags/"+newest(a))
			k.ssh.tag(a.repository, name, evilCommit(a))
			a.after = func() { a.repository.point("refs/tags/"+name, before) }
		}, "Refused", "tag-moved", []string{"moved"}},
		{"the tag of the highest version is deleted", func(a *arena) { a.repository.remove("refs/tags/" + newest(a)) }, "Refused", "rewind", nil},
		{"a signed tag of a tree", func(a *arena) { tag(a, "v9.0.0", k.ssh.tag(a.repository, "v9.0.0", evil().write(a.repository))) }, "Refused", "not-a-commit", nil},
		{"a signed tag of a tag", func(a *arena) {
			tag(a, "v9.0.0", k.ssh.tag(a.repository, "v9.0.0", a.repository.at("refs/tags/"+newest(a))))
		}, "Refused", "not-a-commit", nil},
		{"a version that is out of the range", func(a *arena) { tag(a, "v10.0.0", k.ssh.tag(a.repository, "v10.0.0", evilCommit(a))) }, "Unchanged", "", nil},
		{"a version before its release", func(a *arena) { tag(a, "v9.0.0-rc.1", k.ssh.tag(a.repository, "v9.0.0-rc.1", evilCommit(a))) }, "Unchanged", "", nil},
		{"a tag that is no version", func(a *arena) { tag(a, "v9.0.0.0.0", evilCommit(a)) }, "Unchanged", "", nil},
		{"a branch that is called like a version", func(a *arena) { a.repository.point("refs/heads/v9.0.0", evilCommit(a)) }, "Unchanged", "", nil},
	}}
}

// minimum is a node that has lost all that it remembers, and knows no more than the commit in its configuration.
func minimum() group {
	return group{name: "minimum", settings: settings{prepare: func(a *arena) string {
		a.good()
		a.good()
		return "minimumCommit: " + string(a.tip)
	}}, rows: []attack{
		{"rewound below minimumCommit, and this node has lost all its state", func(a *arena) {
			a.restart(func() { a.repository.point(mainBranch, a.ancestor(3)); a.loseState() })
		}, "Refused", "below-minimum", []string{"source.minimumCommit"}},
		{"an unrelated history, and this node has lost all its state", func(a *arena) {
			a.restart(func() { a.aside(evil()); a.loseState() })
		}, "Refused", "below-minimum", []string{"source.minimumCommit"}},
	}}
}
