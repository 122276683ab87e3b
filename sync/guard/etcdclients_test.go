package guard

import (
	"cmp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestFindEtcdCutoffs(t *testing.T) {
	const (
		own          = "https://192.0.2.21:2379"
		otherPort    = "https://192.0.2.21:2479"
		otherAddress = "https://192.0.2.31:2379"
		loopback     = "https://127.0.0.1:2379"
		named        = "https://etcd-1.example.com:2379"
		moved        = "kube-system/etcd client port 2379 -> "
	)
	for name, test := range map[string]struct {
		// advertised and before default to own.
		advertised, before, after string
		newName                   string
		hasAPIServer              bool
		want                      string
	}{
		"the listener stays":                     {after: own},
		"a listener is added":                    {after: otherPort + "," + own},
		"a wildcard takes over":                  {after: "https://0.0.0.0:2379"},
		"a wildcard is narrowed":                 {before: "https://[::]:2379", after: own},
		"a listener that is not advertised goes": {before: own + "," + otherPort, after: own},
		"an advertised loopback URL goes":        {advertised: loopback, before: "https://0.0.0.0:2379", after: own},
		"a proxy serves the advertised URL":      {advertised: otherAddress, after: otherPort},
		"the new listeners are unknown":          {after: otherPort + " --config-file=/etcd.yaml"},
		"the Pod is renamed":                     {after: own, newName: "main"},
		"the node has an API server":             {after: otherPort, hasAPIServer: true},
		"a name keeps its address":               {advertised: named, after: own},
		"the port moves":                         {after: otherPort, want: moved + "2479"},
		"the port of a wildcard moves":           {before: "https://0.0.0.0:2379", after: "https://0.0.0.0:2479", want: moved + "2479"},
		"the port of a renamed Pod moves":        {after: otherPort, newName: "main", want: moved + "2479"},
		"the old port serves no gRPC":            {after: otherPort + " --listen-client-http-urls=" + own, want: moved + "2479"},
		"TLS is turned off":                      {after: "http://192.0.2.21:2379", want: moved + "2379 without TLS"},
		"only loopback remains":                  {advertised: named, before: own + "," + loopback, after: loopback, want: moved + "none"},
		"the address moves":                      {after: otherAddress, want: "client address of etcd"},
		"the address behind a name moves":        {advertised: named, after: otherAddress, want: "client address of etcd"},
	} {
		t.Run(name, func(t *testing.T) {
			flags := "--advertise-client-urls=" + cmp.Or(test.advertised, own) + " --listen-client-urls="
			change := Change{
				Before: render.Manifests{podWithFlags(t, "etcd", "etcd", "3.6.11", flags+cmp.Or(test.before, own))},
				After:  render.Manifests{podWithFlags(t, cmp.Or(test.newName, "etcd"), "etcd", "3.6.11", flags+test.after)},
			}
			if test.hasAPIServer {
				change.After = append(change.After, apiServerWithFlags(t, "")...)
			}
			var subjects []string
			for _, cutoff := range FindEtcdCutoffs(change) {
				subjects = append(subjects, cutoff.Of)
			}
			if got := strings.Join(subjects, "; "); got != test.want {
				t.Errorf("FindEtcdCutoffs() = %q, want %q", got, test.want)
			}
		})
	}
}
