package remote_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestInvalidResponsesAreNamed(t *testing.T) {
	pack0 := pkt("NAK\n") + pkt("\x01PACK")
	for name, said := range map[string][3]string{
		"a length of 1 in the greeting":     {"0001"},
		"a length of 2 in the greeting":     {"0002"},
		"a length of 3":                     {"0003"},
		"a length of 4":                     {"0004"},
		"a length of ffff":                  {"ffff" + strings.Repeat("x", 70_000)},
		"a length that is none":             {"+0a0"},
		"a delimiter in the greeting":       {pkt("version 2\n") + "0001"},
		"capabilities without end":          {pkt("version 2\n") + strings.Repeat(pkt("a=b"), 3) + strings.Repeat("0004", 5)},
		"a list without capabilities":       {pkt(someHash + " refs/heads/main\n")},
		"a name that is no hash":            {pkt("x" + someHash[1:] + " refs/heads/main\x00side-band\n")},
		"a hash that is zero":               {pkt(strings.Repeat("0", 40) + " refs/heads/main\x00side-band\n")},
		"a line without a name":             {pkt(someHash + "\x00side-band\n")},
		"a name with a control character":   {greeting2, pkt(someHash + " refs/heads/\x1b[31m\n")},
		"no name":                           {greeting2, pkt(someHash + " \n")},
		"no hash":                           {greeting2, pkt("refs/heads/main\n")},
		"a delimiter in the list":           {greeting2, "0001"},
		"a delimiter in a version 0 list":   {strings.TrimSuffix(greeting0, "0000") + "0001"},
		"no section where a pack should be": {greeting2, listOfOne, pkt("NAK\n")},
		"a flush where a pack should be":    {greeting2, listOfOne, "0000"},
		"an empty pack":                     {greeting2, listOfOne, pkt("packfile\n") + pkt("\x01") + "0000"},
		"a pack that ends with a delimiter": {greeting2, listOfOne, packBegins + "0001"},
		"side band 4":                       {greeting2, listOfOne, packBegins + pkt("\x04x")},
		"no side band":                      {greeting2, listOfOne, packBegins + "0004"},
		"version 0, a section":              {greeting0, "", pkt("packfile\n")},
		"version 0, NAK in the pack":        {greeting0, "", pack0 + pkt("NAK\n")},
	} {
		t.Run("HTTP, "+name, func(t *testing.T) {
			url, _ := serve(t, says(said[0], said[1], said[2], hangsUp))
			errorSays(t, poll(context.Background(), client(t, url)), "invalid Git protocol response")
		})
		t.Run("SSH, "+name, func(t *testing.T) {
			d := startScript(t, speaks(said[0], said[1], said[2], func(io.Writer) {}))
			errorSays(t, poll(context.Background(), d.server(t, "/fleet")), "invalid Git protocol response")
		})
	}
}

func TestWhatTheServerSaysIsRepeatedAndCleaned(t *testing.T) {
	gone := "\x1b[31mgone\u202e\nfor good" + strings.Repeat("é", 3000)
	for name, said := range map[string][3]string{
		"ERR in the greeting":     {pkt("ERR " + gone)},
		"ERR in the list":         {greeting2, pkt("ERR " + gone)},
		"ERR before the pack":     {greeting2, listOfOne, pkt("ERR " + gone)},
		"ERR in the pack":         {greeting2, listOfOne, packBegins + pkt("ERR "+gone)},
		"side band 3":             {greeting2, listOfOne, packBegins + pkt("\x02Counting") + pkt("\x03"+gone)},
		"version 0, side band 3":  {greeting0, "", pkt("NAK\n") + pkt("\x03"+gone)},
		"version 0, instead":      {greeting0, "", pkt("ERR " + gone)},
		"ERR after what was fine": {greeting2, pkt(someHash+" refs/heads/main\n") + pkt("ERR "+gone)},
	} {
		t.Run(name, func(t *testing.T) {
			url, _ := serve(t, says(said[0], said[1], said[2], hangsUp))
			err := poll(context.Background(), client(t, url))
			errorSays(t, err, "remote error: [31mgone for goodéé")
			if strings.ContainsAny(err.Error(), "\x1b\n\u202e") || len(err.Error()) > 600 {
				t.Errorf("%d bytes: %q", len(err.Error()), err)
			}
		})
	}
}

func TestAHalfAnswerIsNeverTakenForAWhole(t *testing.T) {
	r := gittest.New(t)
	want := commit(r, "a.yaml", "one\n")
	r.Git("tag", "-a", "-m", "Release", "v1")
	for _, version := range []int{2, 0} {
		var answers [][]byte
		good := r.Backend(version)
		url, _ := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			var copied bytes.Buffer
			good.ServeHTTP(copier{w, &copied}, req)
			answers = append(answers, copied.Bytes())
		}))
		s := client(t, url+"/fleet/.git")
		list(t, s, "")
		if _, err := fetchPack(s, want); err != nil {
			t.Fatal(err)
		}
		for i, whole := range answers {
			read := func(data []byte) error { return remote.ReadPack(version, data, io.Discard) }
			if i == 0 {
				read = func(data []byte) error { _, _, err := remote.ReadAdvertisement(data); return err }
			} else if i == 1 && version == 2 {
				read = func(data []byte) error { _, err := remote.ReadRefs(data); return err }
			}
			if err := read(whole); err != nil {
				t.Fatal(err)
			}
			for n := range whole {
				if read(whole[:n]) == nil {
					t.Errorf("version %d, answer %d: %d of %d bytes are taken for all", version, i, n, len(whole))
				}
			}
		}
	}
}

type copier struct {
	http.ResponseWriter
	to io.Writer
}

func (c copier) Write(p []byte) (int, error) {
	_, _ = c.to.Write(p)
	return c.ResponseWriter.Write(p)
}

// gitprotocol-v2 lets a server list more than was asked for.
func TestRefsThatNobodyAskedForAreLeftOut(t *testing.T) {
	more := pkt(someHash+" refs/heads/other\n") + pkt(someHash+" refs/pull/1/head peeled:"+someHash+" what:ever\n") + listOfOne
	url, _ := serve(t, says(greeting2, more, "", hangsUp))
	wantRefs(t, list(t, client(t, url), "refs/heads/main"), "refs/heads/main")
}

func TestAVersion2ServerThatCannotFetchIsRefused(t *testing.T) {
	url, _ := serve(t, says(pkt("version 2\n")+pkt("ls-refs\n")+"0000", "", "", hangsUp))
	_, err := client(t, url).Refs(context.Background(), "")
	errorSays(t, err, "does not support ls-refs and fetch")
	url, _ = serve(t, says(pkt(someHash+" refs/heads/main\x00ofs-delta\n")+"0000", "", "", hangsUp))
	errorSays(t, poll(context.Background(), client(t, url)), "does not support side-band")
}

func TestALineThatIsTooShortOrTooLongIsNotRead(t *testing.T) {
	for _, length := range []string{"0003", "fff1", "ffff"} {
		_, err := remote.ReadRefs([]byte(length + strings.Repeat("x", 70_000)))
		errorSays(t, err, "invalid packet length")
	}
	_, err := remote.ReadRefs([]byte("fff0" + strings.Repeat("x", 70_000))) // the longest there may be
	errorSays(t, err, "invalid object ID")
}
