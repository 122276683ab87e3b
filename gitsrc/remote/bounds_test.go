package remote_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/limit"
	"github.com/perch-gitops/perch/gitsrc/remote"
)

func TestAnAnswerWithoutEndMeetsItsBound(t *testing.T) {
	endless := func(line string) func(io.Writer, context.Context) {
		return func(w io.Writer, _ context.Context) {
			for lines := strings.Repeat(line, 100); ; {
				if _, err := io.WriteString(w, lines); err != nil {
					return
				}
			}
		}
	}
	for name, tc := range map[string]struct {
		said [3]string
		line string
		what string
	}{
		"a list":                    {[3]string{greeting2, listOfOne[:len(listOfOne)-4]}, pkt(someHash + " refs/pull/1/head\n"), "bytes in the list of refs"},
		"a list of version 0":       {[3]string{greeting0[:len(greeting0)-4]}, pkt(someHash + " refs/pull/1/head\n"), "bytes in the list of refs"},
		"a pack":                    {[3]string{greeting2, listOfOne, packBegins}, pkt("\x01" + strings.Repeat("x", 1000)), "bytes downloaded"},
		"progress in place of it":   {[3]string{greeting2, listOfOne, pkt("packfile\n")}, pkt("\x02" + strings.Repeat("x", 1000)), "bytes downloaded"},
		"empty lines in the pack":   {[3]string{greeting2, listOfOne, packBegins}, pkt("\x01"), "bytes downloaded"},
		"acknowledgements for ever": {[3]string{greeting0, "", pkt("NAK\n")}, pkt("ACK " + someHash + " common\n"), "bytes downloaded"},
	} {
		tight := func(o *remote.Options) { o.MaxRefListBytes, o.MaxPackBytes = 100_000, 300_000 }
		check := func(t *testing.T, err error) {
			t.Helper()
			if over := (*limit.Error)(nil); !errors.As(err, &over) || over.What != tc.what {
				t.Errorf("the error is %v", err)
			}
		}
		t.Run("HTTP, "+name, func(t *testing.T) {
			url, _ := serve(t, says(tc.said[0], tc.said[1], tc.said[2], endless(tc.line)))
			check(t, poll(context.Background(), client(t, url, tight)))
		})
		t.Run("SSH, "+name, func(t *testing.T) {
			d := startScript(t, speaks(tc.said[0], tc.said[1], tc.said[2], func(w io.Writer) { endless(tc.line)(w, nil) }))
			check(t, poll(context.Background(), d.server(t, "/fleet", tight)))
		})
	}
}

func TestMoreRefsThanThereMayBeAreRefused(t *testing.T) {
	lines := strings.Repeat(pkt(someHash+" refs/x\n"), 500_000) // the first is in the greeting
	for name, said := range map[string][3]string{
		"version 2": {greeting2, pkt(someHash+" refs/heads/main\n") + lines + "0000"},
		"version 0": {strings.TrimSuffix(greeting0, "0000") + lines + "0000"},
	} {
		t.Run(name, func(t *testing.T) {
			url, _ := serve(t, says(said[0], said[1], said[2], hangsUp))
			_, err := client(t, url, func(o *remote.Options) { o.MaxRefListBytes = 1 << 30 }).Refs(context.Background(), "refs/heads/")
			if over := (*limit.Error)(nil); !errors.As(err, &over) || over.What != "refs" {
				t.Errorf("the error is %v", err)
			}
		})
	}
}
