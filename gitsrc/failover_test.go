package gitsrc

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Otherwise a power cut would send a node to a mirror, which may lag behind, until the first server counts as quick again.
func TestADamagedCacheIsNoFaultOfTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{URL: "/first", Mirrors: []Mirror{{URL: "/second"}}, Ref: "main", Dir: "/x"})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.tryEndpoints(t.Context(), func(*endpoint) (*Commit, error) {
			time.Sleep(2 * time.Second)
			return nil, wrapDamaged(errors.New("a pack is torn"))
		})
		if !errors.Is(err, ErrDamagedCache) {
			t.Fatal(err)
		}
		if order := s.endpointOrder(); order[0] != 0 {
			t.Errorf("the next fetch asks the servers in the order %v", order)
		}
	})
}
