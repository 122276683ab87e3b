package agent_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// restartWithSource replaces the agent with one that has other settings for its repository.
func (s *site) restartWithSource(config gitsrc.Config) {
	s.t.Helper()
	config.URL = s.bare
	config.Dir = s.t.TempDir()
	source, err := gitsrc.New(config)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Poller.Source = source
	s.rebuild()
}

func (s *site) expectAdvice(want string, unwanted ...string) {
	s.t.Helper()
	s.sync(lifecycle.Refused)
	message := s.Store.LastSync().Error
	if !strings.Contains(message, want) {
		s.t.Errorf("the error lacks %q: %s", want, message)
	}
	for _, text := range unwanted {
		if strings.Contains(message, text) {
			s.t.Errorf("the error has %q: %s", text, message)
		}
	}
}

func TestAgent_ExplainsWhyItCannotCatchUp(t *testing.T) {
	const oldest, middle, newest = "etcd:3.5.26-0", "etcd:3.6.16-0", "etcd:3.7.3-0"
	missUpgrades := func(t *testing.T) (*site, string) {
		s := newSite(t)
		s.commitImage(oldest, "")
		s.sync(lifecycle.Confirmed)
		s.commitImage(middle, "")
		head := s.commitImage(newest, barrierLine)
		s.restartWithSource(gitsrc.Config{Ref: "main", MinimumCommit: head})
		return s, head
	}

	t.Run("a finished step is not trusted", func(t *testing.T) {
		s, head := missUpgrades(t)
		s.joinFleet(head)
		s.expectAdvice("does not trust the step", "revert", "override")
		s.restartWithSource(gitsrc.Config{Ref: "main"})
		s.sync(lifecycle.Confirmed)
		s.expectChanges(oldest, middle, newest)
	})

	t.Run("a later barrier is not to blame", func(t *testing.T) {
		s, head := missUpgrades(t)
		s.joinFleet(head)
		s.commitImage("etcd:3.7.4-0", barrierLine)
		s.expectAdvice("does not trust the step", "Cancel-Barrier")
	})

	t.Run("a node without a cluster gets the advice too", func(t *testing.T) {
		s, _ := missUpgrades(t)
		s.expectAdvice("if you trust the step")
	})

	t.Run("a new node cannot place its manifests", func(t *testing.T) {
		s := newSite(t)
		s.commitImage(newest, "")
		s.put("../manifests/etcd.yaml", strings.Replace(s.git(s.tree, "show", "HEAD:pods/etcd.yaml"), newest, oldest, 1))
		s.expectAdvice("overrides", "source.commit") // There are no steps to miss yet.
		s.commitImage("etcd:3.7.4-0", barrierLine)
		s.expectAdvice("source.commit", "revert", "override")
	})

	t.Run("a step needs an old key", func(t *testing.T) {
		s := newSealed(t)
		text := s.sops("encrypted/encryption.yaml")
		s.commitImage(oldest, "")
		s.sync(lifecycle.Confirmed)
		s.key("other.txt")
		s.push(middle, text)
		s.expectAdvice("sops updatekeys", "old key")
		s.git(s.tree, "commit", "-q", "--allow-empty", "-m", "Wait", "-m", barrierLine)
		s.push(newest, text)
		s.expectAdvice("if the recipients were a mistake")
		s.joinFleet(s.git(s.tree, "rev-parse", "HEAD"))
		s.expectAdvice("old key", "Cancel-Barrier", "sops updatekeys")
		s.key("age.txt")
		s.sync(lifecycle.Confirmed)
	})
}
