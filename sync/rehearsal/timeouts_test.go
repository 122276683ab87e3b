package rehearsal

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

func TestRehearser_ReportsShortages(t *testing.T) {
	const slow = CheckScheduling
	for name, tt := range map[string]struct {
		faults            []string
		lacksMemory       bool
		hasLongestTimeout bool
		want              temppod.Shortage
	}{
		"a working control plane lacks nothing":       {},
		"the clients lack memory":                     {lacksMemory: true, want: temppod.LacksRoom},
		"two timeouts may need more time":             {faults: []string{slow, slow}, want: temppod.LacksBaseline},
		"two timeouts at the longest limit are final": {faults: []string{slow, slow}, hasLongestTimeout: true},
		"two definite failures are final":             {faults: []string{CheckNewTokens, CheckNewTokens}},
	} {
		t.Run(name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			if tt.lacksMemory {
				c.memoryAfterStart = 200 << 20
			}
			change := c.newChange(parse(t, apiServerYAML, "--v=2", "--v=3"))
			change.HasLongestTimeout = tt.hasLongestTimeout
			if result := runChecks(t, r, change); result.Shortage != tt.want || result.Verdict == temppod.Failed {
				t.Errorf("result = %s with shortage %b, want shortage %b: %s", result.Verdict, result.Shortage, tt.want, result.Message)
			}
		})
	}
}

func TestRehearser_GivesAServerWithAHelperTheLongestLimit(t *testing.T) {
	for hasLongestTimeout, want := range map[bool]temppod.Shortage{false: temppod.LacksTime, true: 0} {
		r, c := newScriptedCluster(t, CheckScheduling)
		change := c.newChange(parse(t, apiServerYAML), parse(t, pluginYAML))
		change.HasLongestTimeout = hasLongestTimeout
		if result := runChecks(t, r, change); result.Shortage != want || result.Verdict != temppod.Inconclusive {
			t.Errorf("result = %s with shortage %b, want shortage %b: %s", result.Verdict, result.Shortage, want, result.Message)
		}
	}
}

func TestChange_ExcusesAFailureAtTheLongestLimit(t *testing.T) {
	denial := temppod.NewVerdictError(temppod.Failed, "the request got 403")
	timeout := errors.New("a Pod got no node")
	slowServer := temppod.NewShortageError(temppod.LacksTime, "the temporary API server did not become ready")
	answer := func(message string) error {
		return &kubeapi.StatusError{Code: http.StatusInternalServerError, Message: message}
	}
	for name, tt := range map[string]struct {
		failure, baseline error
		want              temppod.Shortage
	}{
		"a timeout excuses no failure that was seen":  {denial, timeout, temppod.LacksBaseline},
		"nor does a server that is too slow":          {denial, slowServer, temppod.LacksBaseline},
		"nor does an answer that suggests overload":   {denial, answer("etcdserver: request timed out"), temppod.LacksBaseline},
		"a lack of room excuses no timeout":           {timeout, temppod.NewShortageError(temppod.LacksRoom, "full"), temppod.LacksRoom},
		"a server that is too slow excuses a timeout": {timeout, slowServer, 0},
		"another answer is a failure too":             {denial, answer("no such host"), 0},
		"an exit is a failure too":                    {denial, &exitError{}, 0},
		"a definite failure excuses a timeout":        {timeout, denial, 0},
	} {
		t.Run(name, func(t *testing.T) {
			excuse := Change{HasLongestTimeout: true}.excuseFailure(tt.failure, tt.baseline)
			if temppod.VerdictOf(excuse) != temppod.Inconclusive || temppod.ShortageOf(excuse) != tt.want {
				t.Errorf("excuseFailure() = %v with shortage %b, want %b", excuse, temppod.ShortageOf(excuse), tt.want)
			}
		})
	}
}

func TestResults_ListsTheTimeoutsThatCanBeCompared(t *testing.T) {
	server := parse(t, apiServerYAML)
	slow := temppod.Result{Pod: server.String(), Verdict: temppod.Inconclusive, Shortage: temppod.LacksTime}
	failed := temppod.Result{Pod: "kube-system/other", Verdict: temppod.Failed}
	for name, tt := range map[string]struct {
		installed render.Manifests
		results   Results
		want      int
	}{
		"a server that replaces another": {render.Manifests{server}, Results{}.add(slow), 1},
		"the node's first server":        {render.Manifests{parse(t, etcdYAML)}, Results{}.add(slow), 0},
		"another Pod has already failed": {render.Manifests{server}, Results{}.add(slow, failed), 0},
	} {
		t.Run(name, func(t *testing.T) {
			change := Change{Incoming: render.Manifests{server}, Installed: tt.installed}
			if got := tt.results.listSlow(change); len(got) != tt.want {
				t.Errorf("listSlow() returns %d results, want %d", len(got), tt.want)
			}
		})
	}
}

func TestResults_CountAsFastOnlyIfEverythingHasRun(t *testing.T) {
	result := func(verdict temppod.Verdict, shortage temppod.Shortage, starts ...bool) Results {
		return Results{{Verdict: verdict, Shortage: shortage, SlowestStart: time.Second, starts: starts}}
	}
	for name, tt := range map[string]struct {
		results Results
		want    bool
	}{
		"a Pod has passed":                  {result(temppod.Passed, 0), true},
		"a Pod has started without passing": {result(temppod.Inconclusive, 0, true), true},
		"a program has not started":         {result(temppod.Inconclusive, 0, true, false), false},
		"a check has lacked room":           {result(temppod.Passed, temppod.LacksRoom, true), false},
		"nothing has run":                   {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := tt.results.haveFinishedWithin(time.Minute); got != tt.want {
				t.Errorf("haveFinishedWithin() = %t, want %t", got, tt.want)
			}
		})
	}
}

// unmeasurableMachine cannot tell how much memory is available.
type unmeasurableMachine struct{ *machine }

func (unmeasurableMachine) AvailableMemory() (uint64, error) {
	return 0, errors.New("/proc/meminfo is unreadable")
}

func TestRehearser_TestsArgumentsAloneOnlyOnAFullNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		r.Host = unmeasurableMachine{m}
		wantResult(t, run(t, r, parse(t, apiServerYAML))[0], temppod.Inconclusive, "/proc/meminfo is unreadable")
		if len(m.started) > 0 {
			t.Errorf("%d temporary Pods have started", len(m.started))
		}
	})
}

func TestRehearser_TestsArgumentsBesideAPodWithoutATest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := newRehearser(t)
		m.memory = 200 << 20
		server := parse(t, apiServerYAML)
		member := parse(t, etcdYAML, "  containers:", "  initContainers: [{name: i, image: \"i:1\"}]\n  containers:")
		results := run(t, r, server, member)
		i := slices.IndexFunc(results, func(result Result) bool { return result.Pod == server.String() })
		if i < 0 {
			t.Fatalf("results = %+v, want one for %s", results, server)
		}
		wantResult(t, results[i], temppod.Inconclusive, "accepted its arguments, but was not started")
	})
}
