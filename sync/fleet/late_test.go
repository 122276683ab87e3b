package fleet

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// slowNode is a Node behind an API server that takes its time for the first request, and carries it out although nobody waits for that any more.
type slowNode struct {
	takes time.Duration

	mutex  sync.Mutex
	commit string // that its label names
}

func (n *slowNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPatch {
		var patch struct {
			Metadata struct{ Labels map[string]string }
		}
		if err := json.NewDecoder(r.Body).Decode(&patch); err != nil {
			return nil, err
		}
		change := func() {
			n.mutex.Lock()
			defer n.mutex.Unlock()
			n.commit = patch.Metadata.Labels[LabelCommit]
		}
		if takes := n.takes; takes > 0 {
			n.takes = 0
			time.AfterFunc(takes, change)
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		change()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func (n *slowNode) says() string {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.commit
}

// A request that nobody waits for any more may overtake what was said after it. Other nodes would wait for ever for what this one has done long ago.
func TestWhatArrivesLateIsSaidAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, log := &slowNode{takes: 50 * time.Second}, logrus.New()
		log.Out = io.Discard
		a := agent{New(Config{Access: apiclient.Access{Node: "a", Namespace: "perch-system", Log: log, Transport: node}}, t.TempDir())}
		a.Settle(t.Context(), self{Running: "c1"}, false) // which takes too long
		time.Sleep(20 * time.Second)
		a.Settle(t.Context(), self{Running: "c2"}, false)
		if got := node.says(); got != "c2" {
			t.Fatalf("the Node says %q", got)
		}
		time.Sleep(time.Minute)
		if got := node.says(); got != "c1" {
			t.Fatalf("nothing came late: the Node says %q", got)
		}
		time.Sleep(time.Minute)
		a.Settle(t.Context(), self{Running: "c2"}, false)
		if got := node.says(); got != "c2" {
			t.Errorf("the Node says %q for ever", got)
		}
	})
}
