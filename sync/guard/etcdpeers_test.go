package guard

import (
	"cmp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestFindPeerCutoffs(t *testing.T) {
	const own, otherPort, moved = "https://192.0.2.11:2380", "https://192.0.2.11:2480", "kube-system/etcd peer port 2380 -> "
	events := podWithFlags(t, "events", "etcd", "3.6.11", "--listen-peer-urls=https://192.0.2.11:2382")
	for name, test := range map[string]struct{ listed, before, after, newName, want string }{
		"a listener is added":               {after: otherPort + "," + own},
		"a wildcard takes over":             {after: "https://0.0.0.0:2380"},
		"an unlisted listener goes":         {before: own + "," + otherPort, after: own},
		"the new listeners are unknown":     {after: "$(URLS)"},
		"the member is removed":             {},
		"a name keeps one of two addresses": {listed: "https://cp-1:2380", before: own + ",https://192.0.2.31:2380", after: own},
		"the port moves":                    {after: otherPort, want: moved + "2480"},
		"the port of a wildcard moves":      {before: "https://0.0.0.0:2380", after: "https://0.0.0.0:2480", want: moved + "2480"},
		"the port of a renamed Pod moves":   {after: otherPort, newName: "main", want: moved + "2480"},
		"TLS is turned off":                 {after: "http://192.0.2.11:2380", want: moved + "2380 without TLS"},
		"only loopback remains":             {before: own + "," + otherPort, after: "https://127.0.0.1:2380", want: moved + "none"},
		"the address moves":                 {after: "https://192.0.2.31:2380", want: "peer address of etcd"},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{
				Before: render.Manifests{events, podWithFlags(t, "etcd", "etcd", "3.6.11", "--listen-peer-urls="+cmp.Or(test.before, own))},
				After:  render.Manifests{events},
			}
			if test.after != "" {
				change.After = append(change.After, podWithFlags(t, cmp.Or(test.newName, "etcd"), "etcd", "3.6.11", "--listen-peer-urls="+test.after))
			}
			var subjects []string
			for _, cutoff := range FindPeerCutoffs(change) {
				if cutoff.Drops(cmp.Or(test.listed, own)) {
					subjects = append(subjects, cutoff.Of)
				}
			}
			if got := strings.Join(subjects, "; "); got != test.want {
				t.Errorf("FindPeerCutoffs() = %q, want %q", got, test.want)
			}
		})
	}
}

func TestFindPeerCutoffs_IgnoresAListenerThatStays(t *testing.T) {
	const flag = "--listen-peer-urls=https://192.0.2.11:2380"
	change := Change{
		Before: render.Manifests{podWithFlags(t, "etcd", "etcd", "3.6.11", flag)},
		After:  render.Manifests{podWithFlags(t, "etcd", "etcd", "3.6.11", flag+",https://192.0.2.11:2480")},
	}
	if cutoffs := FindPeerCutoffs(change); len(cutoffs) > 0 {
		t.Errorf("got %v, about which CI would warn", cutoffs)
	}
}
