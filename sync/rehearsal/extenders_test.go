package rehearsal

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// listenOnLoopback returns a listener that completes connections without accepting them.
func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() }) // A test may have closed it.
	return listener
}

// formatWildcard returns the unspecified address with the port of a listener.
func formatWildcard(listener net.Listener) string {
	return fmt.Sprintf("0.0.0.0:%d", listener.Addr().(*net.TCPAddr).Port)
}

// addProxy holds the old and new text that gives a scheduler a proxy.
var addProxy = []string{"    command:", "    env: [{name: HTTP_PROXY, value: proxy}]\n    command:"}

// parseScheduler returns a scheduler whose configuration file has the given name and extenders.
func (c *scriptedCluster) parseScheduler(file, extenders string, replacements ...string) render.Manifest {
	c.writeFile(file, "clientConnection: {kubeconfig: /files/client.conf}\nextenders: ["+extenders+"]\n")
	return c.parseClient(append(replacements, "--v=1", "--config=/files/"+file)...)
}

func TestRehearser_ConnectsToNewExtenders(t *testing.T) {
	const dead = "{urlPrefix: 'http://DEAD/secret', filterVerb: filter}"
	const sidecar = "  - {name: extender, image: \"extender:1\"}\n  volumes:"
	// A proxy applies to this local address, unlike to loopback.
	const proxied = "{urlPrefix: 'http://ANY', filterVerb: filter}"
	with := func(field string) string { return strings.Replace(dead, "}", ", "+field+"}", 1) }
	for _, tt := range []struct {
		name, before, after string
		// edit holds pairs of old and new text for the new scheduler's manifest.
		edit                           []string
		addsPod, isFirst, isOverridden bool

		verdict temppod.Verdict
		message string
	}{
		{name: "it answers", after: "{urlPrefix: 'http://LIVE', filterVerb: filter}", verdict: temppod.Passed},
		{name: "a filter is dead", after: dead, verdict: temppod.Failed, message: "all Pods need the extender at DEAD, which"},
		{name: "a binder is dead", after: "{urlPrefix: 'https://DEAD', bindVerb: bind}", verdict: temppod.Failed},
		{name: "the second one is dead", after: "{urlPrefix: 'http://LIVE', bindVerb: bind}, " + dead, verdict: temppod.Failed},
		{name: "it is no longer ignorable", before: with("ignorable: true"), after: dead, verdict: temppod.Failed},
		{name: "its URL has no scheme", after: "{urlPrefix: 'LIVE', filterVerb: filter}", verdict: temppod.Failed, message: "not an HTTP"},
		{name: "its URL has another scheme", after: "{urlPrefix: 'tcp://LIVE', filterVerb: filter}", verdict: temppod.Failed},
		{name: "the override lets it pass", after: dead, isOverridden: true, verdict: temppod.Skipped},

		{name: "it manages one resource", after: with("managedResources: [{name: example.com/gpu}]")},
		{name: "it is ignorable", after: with("ignorable: true")},
		{name: "it only scores", after: "{urlPrefix: 'http://DEAD', prioritizeVerb: prioritize, weight: 1}"},
		{name: "the current scheduler needs it too", before: dead, after: dead},
		{name: "the node gets its first scheduler", after: dead, isFirst: true},

		{name: "another Pod of the commit may run it", after: dead, addsPod: true, verdict: temppod.Inconclusive},
		{name: "a sidecar may run it", after: dead, edit: []string{"  volumes:", sidecar}, verdict: temppod.Inconclusive},
		{
			name: "one that answers does not vouch for another", after: proxied + ", {urlPrefix: 'http://LIVE', bindVerb: bind}",
			edit: addProxy, verdict: temppod.Inconclusive, message: "another way",
		},
		{name: "one behind a proxy excuses no other", after: dead + ", " + proxied, edit: addProxy, verdict: temppod.Failed},
		{
			name: "the scheduler has its own network", after: dead, edit: []string{"hostNetwork: true", "hostNetwork: false"},
			verdict: temppod.Inconclusive, message: "another way",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t)
			live, closed := listenOnLoopback(t), listenOnLoopback(t)
			if err := closed.Close(); err != nil {
				t.Fatal(err)
			}
			addresses := strings.NewReplacer("LIVE", live.Addr().String(), "DEAD", closed.Addr().String(), "ANY", formatWildcard(live))
			change := c.newChange(c.parseScheduler("next.yaml", addresses.Replace(tt.after), tt.edit...))
			change.Installed[2] = c.parseScheduler("current.yaml", addresses.Replace(tt.before))
			if tt.addsPod {
				change.Incoming = append(change.Incoming, parse(t, pluginYAML))
			}
			if tt.isFirst {
				change.Installed = change.Installed[:2]
			}
			if tt.isOverridden {
				change.OverriddenChecks = []string{CheckExtenders}
			}
			result := runChecks(t, r, change)
			wantCheck(t, result, CheckExtenders, tt.verdict, addresses.Replace(tt.message))
			if result.Shortage != 0 || strings.Contains(fmt.Sprint(result), "secret") {
				t.Errorf("result = %+v, want neither a shortage nor the path of the URL", result)
			}
		})
	}
	t.Run("a connection that times out is repeated in a later rehearsal", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		ctx, cancel := context.WithDeadline(t.Context(), time.Now())
		defer cancel()
		scheduler, _ := temppod.FindComponent(render.Manifests{c.parseClient(addProxy...)}, controlplane.Scheduler)
		live := listenOnLoopback(t)
		// The second extender, which is behind the proxy, must not hide the shortage.
		outcome := r.probeExtenders(ctx, Change{}, scheduler, []string{"http://" + live.Addr().String(), "http://" + formatWildcard(live)})
		if temppod.VerdictOf(outcome) != temppod.Inconclusive || temppod.ShortageOf(outcome) != temppod.LacksTime {
			t.Errorf("outcome = %#v, want a lack of time", outcome)
		}
	})
}

func TestIsAbsentServer_IgnoresErrorsOfABusyNode(t *testing.T) {
	for err, want := range map[error]bool{
		syscall.ECONNREFUSED:            true,
		syscall.EHOSTUNREACH:            true,
		syscall.ENETUNREACH:             true,
		&net.DNSError{IsNotFound: true}: true,
		&net.DNSError{IsTimeout: true}:  false,
		os.ErrDeadlineExceeded:          false,
		syscall.EMFILE:                  false,
	} {
		if got := isAbsentServer(&net.OpError{Op: "dial", Err: err}); got != want {
			t.Errorf("isAbsentServer(%#v) = %t, want %t", err, got, want)
		}
	}
}

func TestConnectsLikeAgent_ConsidersResolversAndProxies(t *testing.T) {
	const aliases = "hostAliases: [{ip: 192.0.2.1, hostnames: [extender.example]}]"
	for _, tt := range []struct {
		host, field, variable string
		want                  bool
	}{
		{host: "extender.example", want: true},
		{host: "extender.example", field: aliases},
		{host: "extender.example", field: "dnsPolicy: ClusterFirstWithHostNet"},
		{host: "extender.example", field: "dnsConfig: {searches: [example]}"},
		{host: "192.0.2.1", field: aliases, want: true},
		{host: "localhost", field: aliases, want: true},
		{host: "192.0.2.1", variable: "http_proxy"},
		{host: "127.0.0.1", variable: "HTTP_PROXY", want: true},
		{host: "192.0.2.1", variable: "GOGC", want: true},
	} {
		t.Run(fmt.Sprintf("%s with %s%s", tt.host, tt.field, tt.variable), func(t *testing.T) {
			replacements := []string{"FILES", "/files", "spec:\n", "spec:\n  " + tt.field + "\n"}
			if tt.variable != "" {
				replacements = append(replacements, "    command:", "    env: [{name: "+tt.variable+", value: a}]\n    command:")
			}
			scheduler, _ := temppod.FindComponent(render.Manifests{parse(t, schedulerYAML, replacements...)}, controlplane.Scheduler)
			if got := connectsLikeAgent(scheduler, tt.host); got != tt.want {
				t.Errorf("connectsLikeAgent() = %t, want %t", got, tt.want)
			}
		})
	}
}

func TestRehearser_KeepsTheSettingsOfExtenders(t *testing.T) {
	r, c := newScriptedCluster(t)
	const extenders = "{urlPrefix: 'https://a.example', weight: 0, tlsConfig: {caFile: /typo}, managedResources: []}, " +
		"{urlPrefix: 'http://b.example', managedResources: [{name: example.com/gpu}]}, {urlPrefix: 'http://c.example'}, null"
	runChecks(t, r, c.newChange(c.parseScheduler("next.yaml", extenders)))
	const want = `"extenders":[` +
		`{"managedResources":[{"name":"perch-rehearsal.invalid/unused-0"}],"tlsConfig":{"caFile":"/typo"},"urlPrefix":"http://127.0.0.1:0","weight":0},` +
		`{"managedResources":[{"name":"example.com/gpu"}],"urlPrefix":"http://127.0.0.1:0"},` +
		`{"managedResources":[{"name":"perch-rehearsal.invalid/unused-2"}],"urlPrefix":"http://127.0.0.1:0"},null]`
	if got := c.mounted[controlplane.Scheduler]["scheduler.json"]; !strings.Contains(got, want) {
		t.Errorf("configuration = %s, want %s", got, want)
	}
}
