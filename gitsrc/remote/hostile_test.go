package remote_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func pkt(text string) string { return fmt.Sprintf("%04x%s", len(text)+4, text) }

var (
	someHash   = strings.Repeat("12", 20)
	greeting2  = pkt("version 2\n") + pkt("agent=git/2\n") + pkt("ls-refs\n") + pkt("fetch=shallow\n") + "0000"
	greeting0  = pkt(someHash+" refs/heads/main\x00side-band-64k ofs-delta\n") + "0000"
	listOfOne  = pkt(someHash+" refs/heads/main\n") + "0000"
	packBegins = pkt("packfile\n") + pkt("\x01PACK")
)

// says answers the first question with one text, the list of refs with the next and a fetch with the last. Then it goes on or hangs up,
// as the last argument says.
func says(greeting, list, pack string, then func(io.Writer, context.Context)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		question, _ := io.ReadAll(req.Body)
		answer, kind := greeting, "advertisement"
		switch {
		case bytes.Contains(question, []byte("command=ls-refs")):
			answer, kind = list, "result"
		case req.Method == http.MethodPost:
			answer, kind = pack, "result"
		}
		w.Header().Set("Content-Type", "application/x-git-upload-pack-"+kind)
		_, _ = io.WriteString(w, answer)
		w.(http.Flusher).Flush()
		if !strings.HasSuffix(answer, "0000") {
			then(w, req.Context())
		}
	})
}

func hangs(_ io.Writer, ctx context.Context) { <-ctx.Done() }

func hangsUp(io.Writer, context.Context) { panic(http.ErrAbortHandler) }

// stages are the places where a server can stop, and what it has said until then.
var stages = map[string][3]string{
	"before the greeting":            {},
	"in a line of the greeting":      {greeting2[:20]},
	"in the greeting":                {pkt("version 2\n")},
	"in a list of version 0":         {greeting0[:30]},
	"before the end of such a list":  {strings.TrimSuffix(greeting0, "0000")},
	"before the list":                {greeting2},
	"in a line of the list":          {greeting2, listOfOne[:30]},
	"before the end of the list":     {greeting2, strings.TrimSuffix(listOfOne, "0000")},
	"before the pack":                {greeting2, listOfOne},
	"in the pack":                    {greeting2, listOfOne, packBegins},
	"in a line of the pack":          {greeting2, listOfOne, packBegins + "0fff\x01x"},
	"in a pack of version 0":         {greeting0, "", pkt("NAK\n") + pkt("\x01PACK")},
	"before what it says, version 0": {greeting0, "", ""},
}

// poll lists the refs and fetches.
func poll(ctx context.Context, s *remote.Server) error {
	if _, err := s.Refs(ctx, "refs/heads/"); err != nil {
		return err
	}
	return s.Fetch(ctx, plumbing.NewHash(someHash), nil, io.Discard)
}

func TestAServerThatStopsRespondingEndsWithTheContext(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Run("stages", func(t *testing.T) {
		var all sync.WaitGroup // all at once, since it is time that they take
		wantEnd := func(name string, s *remote.Server, ends func(error) bool) {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				if err := poll(ctx, s); !ends(err) {
					t.Errorf("%s: the error is %v", name, err)
				}
			})
		}
		late := func(err error) bool { return errors.Is(err, context.DeadlineExceeded) }
		for name, said := range stages {
			url, _ := serve(t, says(said[0], said[1], said[2], hangs))
			wantEnd("HTTP "+name, client(t, url), late)
			d := startScript(t, speaks(said[0], said[1], said[2], func(io.Writer) { <-t.Context().Done() }))
			wantEnd("SSH "+name, d.server(t, "/fleet"), late)
		}
		for name, serve := range map[string]func(net.Conn){
			"says nothing":        func(net.Conn) {},
			"trickles":            gittest.Trickle("HTTP/1.1 200 OK\r\nX: yyyy"),
			"trickles its banner": gittest.Trickle("SSH-2.0-x"),
		} {
			failed := func(err error) bool { return err != nil }
			for _, scheme := range []string{"http", "https"} {
				wantEnd(scheme+" "+name, client(t, scheme+"://"+gittest.Listen(t, serve)+"/fleet"), failed)
			}
			if name != "trickles" { // which is no banner, and soon known
				failed = late
			}
			key, private := gittest.NewKey(t)
			d := &sshd{gittest.SSHD{Addr: gittest.Listen(t, serve), User: "git", HostKey: key.PublicKey(), ClientKey: private}}
			wantEnd("ssh "+name, d.server(t, "/fleet"), failed)
		}
		all.Wait()
	})
	testutil.AssertNoGoroutineLeak(t, before)
}

func TestAServerThatDisconnectsAnywhereIsNamed(t *testing.T) {
	for name, said := range stages {
		t.Run("HTTP "+name, func(t *testing.T) {
			url, _ := serve(t, says(said[0], said[1], said[2], hangsUp))
			errorSays(t, poll(context.Background(), client(t, url)), "server closed the connection")
		})
		t.Run("SSH "+name, func(t *testing.T) {
			d := startScript(t, speaks(said[0], said[1], said[2], func(io.Writer) {}))
			errorSays(t, poll(context.Background(), d.server(t, "/fleet")), "server closed the connection")
		})
	}
}
