package rehearsal

import (
	"errors"
	"net/http"
	"testing"

	"github.com/perch-gitops/perch/internal/kubeapi"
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
