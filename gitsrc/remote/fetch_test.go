package remote_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/perch-gitops/perch/gitsrc/limit"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func fetchPack(s *remote.Server, want plumbing.Hash, haves ...plumbing.Hash) ([]byte, error) {
	var pack bytes.Buffer
	err := s.Fetch(context.Background(), want, haves, &pack)
	return pack.Bytes(), err
}

// incompressible is a text of n lines that does not get smaller.
func incompressible(n int) string {
	var b strings.Builder
	random := rand.New(rand.NewPCG(1, 2))
	for i := range n {
		fmt.Fprintf(&b, "%d %x%x\n", i, random.Uint64(), random.Uint64())
	}
	return b.String()
}

// stands checks that a pack can be read without any other.
func stands(t *testing.T, pack []byte) {
	t.Helper()
	empty := gittest.New(t)
	empty.Write("a.pack", string(pack))
	empty.Git("index-pack", "a.pack")
}

func TestFetchGivesPacksThatStandAlone(t *testing.T) {
	r := gittest.New(t)
	big := incompressible(2000)
	r.Commit("big.yaml", big)
	first := commit(r, "a.yaml", "one\n")
	r.Commit("a.yaml", "two\n")
	second := commit(r, "big.yaml", big+"and a little more\n") // which a thin pack would hold as a difference
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		mine := gittest.New(t)
		r.Git("update-ref", "refs/heads/main", first.String())
		list(t, s, "refs/heads/main")
		clone, err := fetchPack(s, first)
		if err != nil {
			t.Fatal(err)
		}
		r.Git("update-ref", "refs/heads/main", second.String())
		list(t, s, "refs/heads/main")
		update, err := fetchPack(s, second, plumbing.NewHash(strings.Repeat("ab", 20)), first)
		if err != nil {
			t.Fatal(err)
		}
		for _, pack := range [][]byte{clone, update} {
			stands(t, pack)
			mine.GitWithInput(string(pack), "index-pack", "--strict", "--stdin")
		}
		mine.Git("update-ref", "refs/heads/main", second.String())
		mine.Git("fsck", "--full", "--strict")
		if n := bytes.Count([]byte(mine.Git("rev-list", "--objects", "main")), []byte("\n")) + 1; n != 12 {
			t.Errorf("%d objects came, of 12", n)
		}
		if objects := int(update[11]); objects != 6 {
			t.Errorf("the second pack has %d objects, want the 6 that are new", objects)
		}
	})
}

func TestFetchNeedsNoRefsBefore(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		pack, err := fetchPack(s, want)
		if err != nil {
			t.Fatal(err)
		}
		stands(t, pack)
	})
}

func TestACommitThatIsNotThereIsNamedByTheServer(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	missing := plumbing.NewHash(strings.Repeat("12", 20))
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		_, err := fetchPack(s, missing)
		errorSays(t, err, "not our ref", missing.String())
		list(t, s, "refs/heads/") // and it goes on
	})
}

// Azure DevOps' answer to who does not offer this, whether it needs it or not (go-git/go-git#64).
func TestAHostThatServesNobodyWithoutMultiAck(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	git := r.Backend(0)
	url, _ := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		if req.Method == http.MethodPost && !bytes.Contains(body, []byte("multi_ack")) {
			http.Error(w, "TF401041: The Git protocol sent is not as expected (Clients must support multi-ack.).", http.StatusBadRequest)
			return
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		git.ServeHTTP(w, req)
	}))
	s := client(t, url+"/fleet/.git")
	list(t, s, "refs/heads/main")
	pack, err := fetchPack(s, want)
	if err != nil {
		t.Fatal(err)
	}
	stands(t, pack)
}

func TestAPackLargerThanItMayBeEndsWithItsBound(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "big.yaml", incompressible(5000))
	for version, name := range map[int]string{2: "version 2", 0: "version 0"} {
		url, _ := serve(t, r.Backend(version))
		tight := func(o *remote.Options) { o.MaxPackBytes = 100_000 }
		for transport, s := range map[string]*remote.Server{
			"HTTP": client(t, url+"/fleet/.git", tight), "SSH": startSSHD(t, version).server(t, r.Dir, tight),
		} {
			t.Run(transport+", "+name, func(t *testing.T) {
				pack, err := fetchPack(s, want)
				var over *limit.Error
				if !errors.As(err, &over) || over.What != "bytes downloaded" || len(pack) > 100_000 {
					t.Errorf("%d bytes came, and %v", len(pack), err)
				}
			})
		}
	}
}

func TestAWriterThatFailsEndsTheFetchWithItsError(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "big.yaml", incompressible(5000))
	over(t, r, func(t *testing.T, s *remote.Server, version int) {
		full := errors.New("no space left on device")
		if err := s.Fetch(context.Background(), want, nil, fullDisk{full}); !errors.Is(err, full) {
			t.Errorf("the error is %v", err)
		}
		list(t, s, "refs/heads/")
	})
}

type fullDisk struct{ err error }

func (d fullDisk) Write([]byte) (int, error) { return 0, d.err }

func TestAShallowRepositoryIsNotFetched(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	want := commit(r, "a.yaml", "two\n")
	shallow := &gittest.Repo{T: t, Dir: filepath.Join(filepath.Dir(r.Dir), "shallow")}
	r.Git("clone", "-q", "--depth=1", "file://"+r.Dir, shallow.Dir)
	for version, name := range map[int]string{2: "version 2", 0: "version 0"} {
		t.Run(name, func(t *testing.T) {
			url, _ := serve(t, shallow.Backend(version))
			_, err := fetchPack(client(t, url+"/shallow/.git"), want)
			errorSays(t, err, "git fetch --unshallow")
		})
	}
}
