package remote_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestAPollCostsTheSameHoweverManyRefsThereAre(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	var small int64
	for _, refs := range []int{1, 20_000} {
		if refs > 1 {
			manyRefs(r, refs)
		}
		url, seen := serve(t, r.Backend(2))
		s := client(t, url+"/fleet/.git")
		list(t, s, "refs/heads/main")
		conns, requests, bytes := seen.Connections(), seen.requests.Load(), seen.Bytes()
		wantRefs(t, list(t, s, "refs/heads/main"), "refs/heads/main")
		if n := seen.requests.Load() - requests; n != 1 {
			t.Errorf("with %d refs a poll made %d requests, want 1", refs, n)
		}
		if n := seen.Connections() - conns; n != 0 {
			t.Errorf("with %d refs a poll made %d connections", refs, n)
		}
		n := seen.Bytes() - bytes
		if n >= 1000 || n == 0 {
			t.Errorf("with %d refs a poll took %d bytes on the wire", refs, n)
		}
		if small == 0 {
			small = n
		} else if n != small {
			t.Errorf("a poll takes %d bytes with few refs and %d with many", small, n)
		}
		t.Logf("with %d refs a poll takes %d bytes on the wire, headers included", refs, n)
	}
}

func TestAPollOverSSHUsesTheConnectionThatIsThere(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	manyRefs(r, 20_000)
	d := startSSHD(t, 2)
	var received int64
	s := d.server(t, r.Dir, func(o *remote.Options) { o.Meter = func(_, n int64) { received = n } })
	list(t, s, "refs/heads/main")
	list(t, s, "refs/heads/main")
	if n := d.Connections(); n != 1 {
		t.Errorf("two polls made %d connections", n)
	}
	if received == 0 || received > 500 {
		t.Errorf("the poll received %d bytes", received)
	}

	remote.Age(s, 11*time.Minute) // so that a key that was taken away counts
	list(t, s, "refs/heads/main")
	if n := d.Connections(); n != 2 {
		t.Errorf("there were %d connections in all, want a new one", n)
	}
}

func TestAVersion0ServerIsAskedForItsListAlone(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	url, seen := serve(t, r.Backend(0))
	s := client(t, url+"/fleet/.git")
	for range 3 {
		before := seen.requests.Load()
		list(t, s, "refs/heads/main")
		if n := seen.requests.Load() - before; n != 1 {
			t.Errorf("a poll made %d requests", n)
		}
	}
}

func TestEveryByteIsReported(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", incompressible(1000))
	url, seen := serve(t, r.Backend(2))
	var sent, received int64
	add := func(o *remote.Options) { o.Meter = func(out, in int64) { sent += out; received += in } }
	s := client(t, url+"/fleet/.git", add)
	list(t, s, "refs/heads/")
	pack, err := fetchPack(s, want)
	if err != nil {
		t.Fatal(err)
	}
	wire := seen.Bytes()
	if n := sent + received; n > wire || n < wire-3000 || received < int64(len(pack)) {
		t.Errorf("%d bytes were sent and %d received, of which %d of the pack; on the wire were %d", sent, received, len(pack), wire)
	}
	d := startSSHD(t, 2)
	sent, received = 0, 0
	if pack, err = fetchPack(d.server(t, r.Dir, add), want); err != nil {
		t.Fatal(err)
	}
	if sent < 100 || received < int64(len(pack)) || received > int64(len(pack))+1000 {
		t.Errorf("over SSH %d bytes were sent and %d received, of which %d of the pack", sent, received, len(pack))
	}
}

func TestAServerThatNoLongerSpeaksVersion2IsAskedFromTheStart(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	version := 2
	both := map[int]http.Handler{2: r.Backend(2), 0: r.Backend(0)}
	url, seen := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { both[version].ServeHTTP(w, req) }))
	s := client(t, url+"/fleet/.git")
	for i, v := range []int{2, 0, 0, 2, 2} {
		version = v
		before := seen.requests.Load()
		wantRefs(t, list(t, s, "refs/heads/main"), "refs/heads/main")
		if n, want := seen.requests.Load()-before, []int64{2, 2, 1, 2, 1}[i]; n != want {
			t.Errorf("poll %d, of version %d, made %d requests, want %d", i, v, n, want)
		}
	}
}
