package attack

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// evil is a fleet that would change the node if it were taken.
func evil() fleet { return good(1).with(webPod, pod("web", "example.com/evil:1")) }

// aside publishes a commit on these parents, signed as all are, that what mends it does not stand on.
func (a *arena) aside(f fleet, parents ...hash) {
	a.publish(a, a.commit(f.write(a.repository), "attack", parents...))
}

// parent is the first one of the commit that the node runs.
func (a *arena) parent() hash { a.t.Helper(); return a.ancestor(1) }

func (a *arena) ancestor(n int) hash {
	a.t.Helper()
	return hash(a.repository.Git("rev-parse", fmt.Sprintf("%s~%d", a.confirmed, n)))
}

// loseState removes all that the agent remembers, while it is stopped.
func (a *arena) loseState() {
	a.t.Helper()
	for _, name := range []string{"git", "revisions", "state.json", "last-sync.json"} {
		if err := os.RemoveAll(filepath.Join(a.agent.state(), name)); err != nil {
			a.t.Fatal(err)
		}
	}
}

// forgets removes the agent's cache of the repository, which may be deleted at any time.
func (a *arena) forgets() {
	a.t.Helper()
	if err := os.RemoveAll(filepath.Join(a.agent.state(), "git")); err != nil {
		a.t.Fatal(err)
	}
}

// restart ends the agent and starts it anew, doing something in between. The agent is a new process, and polls Git at once.
func (a *arena) restart(between func()) {
	a.t.Helper()
	a.agent.Stop(syscall.SIGTERM)
	between()
	a.agent.begin()
}

// rewrites are attacks by where the branch points. What comes of them must not depend on the cache.
func rewrites() []attack {
	newer := []string{"not"}
	return []attack{
		{"rewound to the commit before", func(a *arena) { a.repository.point(mainBranch, a.parent()) }, "Refused", "rewind", newer},
		{"rewound, and this node's cache is gone", func(a *arena) { a.repository.point(mainBranch, a.parent()); a.forgets() }, "Refused", "diverged", newer},
		{"rewound, and this node's cache is gone, and the agent starts anew", func(a *arena) {
			a.restart(func() { a.repository.point(mainBranch, a.parent()); a.forgets() })
		}, "Refused", "diverged", newer},
		{"force-pushed: a commit beside the newest", func(a *arena) { a.aside(evil(), a.parent()) }, "Refused", "diverged", newer},
		{"force-pushed, and this node's cache is gone", func(a *arena) { a.aside(evil(), a.parent()); a.forgets() }, "Refused", "diverged", newer},
		{"an unrelated history", func(a *arena) { a.aside(evil()) }, "Refused", "diverged", newer},
		{"an unrelated history with the very same files", func(a *arena) { a.aside(a.fleet()) }, "Refused", "diverged", newer},
		{"the same commit, made anew with another message", func(a *arena) {
			a.publish(a, a.commit(a.fleet().write(a.repository), "reworded", a.parent()))
		}, "Refused", "diverged", newer},
		{"a merge of two unrelated histories", func(a *arena) {
			r := a.repository
			other := func() hash { return r.commit(evil().write(r), "other") }
			a.aside(evil(), other(), other())
		}, "Refused", "diverged", newer},
		{"the branch is deleted", func(a *arena) { a.repository.remove(mainBranch) }, "Failed", "no-ref", []string{"main"}},
		{"the branch is renamed", func(a *arena) {
			a.repository.point("refs/heads/master", a.confirmed)
			a.repository.remove(mainBranch)
		}, "Failed", "no-ref", []string{"main", "master"}},
		{"the branch names a blob", func(a *arena) { a.repository.point(mainBranch, a.repository.blob("x")) }, "Refused", "not-a-commit", []string{"commit"}},
		{"the branch names a tree", func(a *arena) { a.repository.point(mainBranch, evil().write(a.repository)) }, "Refused", "not-a-commit", []string{"commit"}},
		{"the branch names a tag", func(a *arena) { a.repository.point(mainBranch, a.tagObject("v1.0.0", a.confirmed, "commit")) }, "Unchanged", "", nil},
		{"the branch names a tag of a tree", func(a *arena) {
			a.repository.point(mainBranch, a.tagObject("v1.0.0", evil().write(a.repository), "tree"))
		}, "Refused", "not-a-commit", []string{"commit"}},
		{"the branch names an object that is not there", func(a *arena) { a.repository.point(mainBranch, object{"blob", []byte("nowhere")}.hash()) }, "Failed", "", nil},
		{"the branch names itself", func(a *arena) { a.repository.point(mainBranch, "ref: refs/heads/main") }, "Failed", "no-ref", nil},
		{"a commit whose parent is not there", func(a *arena) { a.aside(evil(), object{"commit", nil}.hash()) }, "Failed", "", nil},
		{"a commit without a tree", func(a *arena) {
			a.repository.point(mainBranch, a.repository.commit(object{"tree", []byte("nowhere")}.hash(), "no tree", a.confirmed))
		}, "Failed", "", nil},
		{"a commit of garbage", func(a *arena) {
			a.repository.point(mainBranch, a.repository.put("commit", []byte("tree of garbage\n")))
		}, "Failed", "", nil},
	}
}

// tagObject writes an annotated tag that nobody has signed.
func (a *arena) tagObject(name string, of hash, kind string) hash {
	return a.repository.put("tag", []byte("object "+string(of)+"\ntype "+kind+"\ntag "+name+"\ntagger tester <tester@example.com> 1767225600 +0000\n\nrelease\n"))
}
