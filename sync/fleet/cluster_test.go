package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// cluster keeps Nodes and Leases as an API server does: each change has a new resourceVersion, and one that names an older one is refused. What a
// real one makes of the requests is shown where one runs.
type cluster struct {
	t      *testing.T
	server *server

	mutex   sync.Mutex
	objects map[string]map[string]any // by path
	version int
	fault   func(w http.ResponseWriter, r *http.Request, handle func()) bool // true: it has answered instead
	asked   []string                                                         // method and path
}

const (
	nodesPath  = "/api/v1/nodes"
	leasesPath = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases"
)

func newCluster(t *testing.T, nodes ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, server: newServer(t), objects: map[string]map[string]any{}}
	c.server.answers(c.serve)
	for _, name := range nodes {
		c.put(nodesPath+"/"+name, map[string]any{"metadata": map[string]any{"name": name}, "status": map[string]any{
			"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}, "addresses": []any{map[string]any{"type": "InternalIP", "address": "192.0.2.7"}}}})
	}
	return c
}

func (c *cluster) put(at string, object map[string]any) {
	c.version++
	object["metadata"].(map[string]any)["resourceVersion"] = strconv.Itoa(c.version)
	c.objects[at] = object
}

func (c *cluster) serve(w http.ResponseWriter, r *http.Request) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.asked = append(c.asked, r.Method+" "+r.URL.Path)
	if c.fault != nil && c.fault(w, r, func() { c.handle(httptest.NewRecorder(), r) }) {
		return
	}
	c.handle(w, r)
}

func (c *cluster) handle(w http.ResponseWriter, r *http.Request) {
	sent := c.server.got()
	_, text, _ := strings.Cut(sent[len(sent)-1], " {")
	var body map[string]any
	_ = json.Unmarshal([]byte("{"+text), &body)
	at, object := r.URL.Path, c.objects[r.URL.Path]
	fail := func(code int) { respond(code, fmt.Sprintf("%s: %d", at, code))(w, r) }
	switch {
	case r.Method == http.MethodGet && (at == nodesPath || at == leasesPath):
		selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
		if err != nil {
			fail(400)
			return
		}
		items := []any{}
		for _, name := range slices.Sorted(maps.Keys(c.objects)) {
			if path.Dir(name) == at && selector.Matches(labels.Set(texts(c.objects[name], "labels"))) {
				items = append(items, c.objects[name])
			}
		}
		metadata := map[string]any{}
		begin, _ := strconv.Atoi(r.URL.Query().Get("continue"))
		items = items[min(begin, len(items)):]
		if limit, err := strconv.Atoi(r.URL.Query().Get("limit")); err == nil && limit < len(items) {
			items, metadata["continue"] = items[:limit], strconv.Itoa(begin+limit)
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"metadata": metadata, "items": items})
		return
	case r.Method == http.MethodPost:
		if at += "/" + fmt.Sprint(body["metadata"].(map[string]any)["name"]); c.objects[at] != nil {
			fail(409)
			return
		}
		c.put(at, body)
	case object == nil:
		fail(404)
		return
	case r.Method == http.MethodPut:
		if body["metadata"].(map[string]any)["resourceVersion"] != object["metadata"].(map[string]any)["resourceVersion"] {
			fail(409)
			return
		}
		c.put(at, body)
	case r.Method == http.MethodPatch:
		merge(object, body)
		c.put(at, object)
	}
	_ = json.NewEncoder(w).Encode(c.objects[at])
}

// merge is RFC 7396.
func merge(into, patch map[string]any) {
	for key, value := range patch {
		inner, is := value.(map[string]any)
		switch {
		case value == nil:
			delete(into, key)
		case is:
			if _, has := into[key].(map[string]any); !has {
				into[key] = map[string]any{}
			}
			merge(into[key].(map[string]any), inner)
		default:
			into[key] = value
		}
	}
}

func texts(object map[string]any, field string) map[string]string {
	all := map[string]string{}
	of, _ := object["metadata"].(map[string]any)[field].(map[string]any)
	for key, value := range of {
		all[key] = fmt.Sprint(value)
	}
	return all
}

// change edits an object as somebody else would.
func (c *cluster) change(at string, edit func(map[string]any)) {
	c.t.Helper()
	c.mutex.Lock()
	defer c.mutex.Unlock()
	object := c.objects[at]
	if object == nil {
		object = map[string]any{"metadata": map[string]any{"name": path.Base(at)}}
	}
	edit(object)
	c.put(at, object)
}

func (c *cluster) patch(at, patch string) {
	c.t.Helper()
	var p map[string]any
	if err := json.Unmarshal([]byte(patch), &p); err != nil {
		c.t.Fatal(err)
	}
	c.change(at, func(o map[string]any) { merge(o, p) })
}

func (c *cluster) remove(at string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	delete(c.objects, at)
}

// fails has requests answered otherwise, until nil is given.
func (c *cluster) fails(fault func(w http.ResponseWriter, r *http.Request, handle func()) bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.fault = fault
}

// requests are those since the last call.
func (c *cluster) requests() []string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	asked := c.asked
	c.asked = nil
	return asked
}

// holder of a slot; "-" if it is free, "" if there is no such Lease.
func (c *cluster) holder(slot string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	object := c.objects[leasesPath+"/"+slot]
	if object == nil {
		return ""
	}
	holder, _ := object["spec"].(map[string]any)["holderIdentity"].(string)
	if holder == "" {
		return "-"
	}
	return holder
}

func (c *cluster) says(node, field, key string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return texts(c.objects[nodesPath+"/"+node], field)[key]
}

// agent is what one node's agent asks with.
type agent struct{ *Cluster }

func (a agent) Acquire(ctx context.Context, s self) error {
	return a.Cluster.Acquire(ctx, s.node(true), s.Etcd)
}

// outcome is what came of telling the cluster where a node stands.
type outcome struct {
	Again time.Duration
	Retry bool // an operator wants the blocked commit to be tried again
}

// Settle says where a node stands that is healthy, or has something to finish.
func (a agent) Settle(ctx context.Context, s self, well bool) outcome {
	again := a.Cluster.SyncStatus(ctx, s.node(well))
	return outcome{again, os.Remove(filepath.Join(a.stateDir, "retries.json")) == nil}
}

// agent of a node; dir is its disk.
func (c *cluster) agent(node, dir string) agent {
	c.t.Helper()
	logger := logrus.New()
	logger.SetOutput(io.Discard)
	t := New(Config{Access: apiclient.Access{Kubeconfig: c.server.kubeconfig(c.t, "token: t"), Node: node, Namespace: "perch-system", Version: "v0", Log: logger}}, dir)
	t.inFlightTimeout = 0
	return agent{t}
}

// self is where a node stands, in few words.
type self struct {
	Place   *nodeselect.Place
	Wanted  string // a commit
	Waits   string // for what that waits
	Running string // a commit
	Etcd    bool   // what it wants changes its member of etcd
	Blocked *rule.Block
}

// node is the same as an agent knows it.
func (s self) node(well bool) status.Node {
	origin := func(commit string) *state.Origin {
		if commit == "" {
			return nil
		}
		return &state.Origin{Commit: commit, Digest: "d-" + commit}
	}
	now := status.Node{Place: s.Place, Desired: origin(s.Wanted), Confirmed: origin(s.Running)}
	if s.Waits == lifecycle.WaitingForFix {
		now.LastSync = &state.LastSync{Outcome: "Refused"}
	} else if s.Waits != "" {
		now.Wait = &state.Wait{Check: s.Waits}
	}
	if !well {
		now.InProgress = &state.Transaction{}
	}
	switch v := s.Blocked; {
	case v == nil:
	case !well:
		now.InProgress = &state.Transaction{To: *origin(v.Commit), Rollback: &state.Rollback{Reason: v.Reason, DegradedReason: v.Reason, Time: v.Time}}
	default:
		now.Rejected = []status.Rejection{{Digest: "d-" + v.Commit, Commit: v.Commit, Reason: v.Reason, Time: v.Time, Until: v.Until}}
		now.Records = []state.Record{{Origin: *origin(v.Commit), Outcome: "RolledBack", Started: v.Time}}
		if v.Replaced {
			now.Records = append(now.Records, state.Record{Origin: *now.Confirmed, Outcome: lifecycle.Confirmed})
		}
		now.Facts = factsOf(now.Records...)
	}
	return now
}

// in is where a node stands that wants a commit.
func in(group nodeselect.Group, commit string, before ...nodeselect.Group) self {
	return self{Place: &nodeselect.Place{Group: group, Before: before}, Wanted: commit, Running: old, Waits: lifecycle.CheckSlot}
}

var (
	old = strings.Repeat("a", 40)
	c1  = strings.Repeat("1", 40)
	c2  = strings.Repeat("2", 40)
	c3  = strings.Repeat("3", 40)
	cp  = nodeselect.Group{Name: "cp"}
)

// ran is where it stands when it runs the commit that it wants.
func (s self) ran() self {
	s.Running, s.Waits = s.Wanted, ""
	return s
}
