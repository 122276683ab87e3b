//go:build e2e

package clusterpolicy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// bigNode has what a kubelet reports of fifty images, which is most of a Node's size.
func bigNode(name string) map[string]any {
	o := nodeOf(name, true)
	var images []any
	for i := range 50 {
		images = append(images, m{"names": []any{fmt.Sprintf("registry.example.com/some/image-%d@sha256:%s", i, strings.Repeat("0", 64)), fmt.Sprintf("registry.example.com/some/image-%d:v1.2.3", i)}, "sizeBytes": 123456789})
	}
	return with(o, images, "status", "images")
}

// keeping is a client that keeps its connection, so that what is measured is not the handshake.
func keeping(client *http.Client) *http.Client {
	old := client.Transport.(*http.Transport)
	return &http.Client{Timeout: client.Timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: old.TLSClientConfig.RootCAs, Certificates: old.TLSClientConfig.Certificates}}}
}

// processor is how long the API server has run on processors, by the kernel's account in hundredths of a second.
func processor(t *testing.T, c *apiserver.Cluster) time.Duration {
	t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.PID()))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	user, err1 := strconv.Atoi(fields[11])
	system, err2 := strconv.Atoi(fields[12])
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond
}

// cost is the median and the worst of what an attempt takes, which is not written.
func cost(t *testing.T, c *apiserver.Cluster, client *http.Client, a attempt) (median, worst time.Duration, times int) {
	t.Helper()
	var current map[string]any
	c.Do(t, http.MethodGet, a.path, nil, &current)
	a.change(current)
	var took []time.Duration
	for end := time.Now().Add(3 * time.Second); len(took) < 5 || (len(took) < 50 && time.Now().Before(end)); {
		began := time.Now()
		answer := c.Ask(t, client, http.MethodPut, a.path+"?dryRun=All", "application/json", current)
		took = append(took, time.Since(began))
		if !a.asItHasTo(answer) {
			t.Fatalf("%s: %d %s", a.name, answer.Code, message(answer))
		}
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)-1], len(took)
}

func TestWhatAThousandNodesCost(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	agent, kubelet := keeping(who[agentA]), keeping(who[kubeletA])
	defer agent.CloseIdleConnections()
	defer kubelet.CloseIdleConnections()
	rows := []struct {
		attempt
		client *http.Client
	}{
		{attempt{name: "a kubelet renews its Lease", path: elsewhere("kube-node-lease") + "/a", change: func(m) {}}, kubelet},
		{attempt{name: "an agent takes a free slot", path: slots + "/web-0", change: hold("a")}, agent},
		{attempt{name: "an agent gives its slot back", path: slots + "/web-1", change: hold("")}, agent},
		{attempt{name: "an agent takes over", path: slots + "/web-4", change: takeover("a")}, agent},
		{attempt{name: "an agent is refused a takeover", path: slots + "/web-2", change: takeover("a"), says: held}, agent},
	}
	medians := map[string]time.Duration{}
	for _, count := range []int{3, 1000} {
		for i := range count - 3 {
			if code := c.Do(t, http.MethodPost, nodes, bigNode(fmt.Sprintf("n-%d", i)), nil); code != http.StatusCreated {
				t.Fatalf("create a Node: %d", code)
			}
		}
		for _, row := range rows {
			before := processor(t, c)
			median, worst, times := cost(t, c, row.client, row.attempt)
			each := (processor(t, c) - before) / time.Duration(times)
			medians[row.name] = median
			t.Logf("%d Nodes: %s in %s, at worst %s, with %s of processor", count, row.name, median.Round(100*time.Microsecond), worst.Round(100*time.Microsecond), each.Round(100*time.Microsecond))
		}
	}
	if usual, rare := medians["an agent takes a free slot"], medians["an agent takes over"]; usual > rare/10 {
		t.Errorf("to take a free slot took %s, a takeover %s: does each write pay for the Nodes?", usual, rare)
	}
}

// A Node that was made a moment ago protects what it holds as soon as the API server's own copy of the Nodes has it.
func TestHowSoonANewNodeIsProtected(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	who[agentA] = keeping(who[agentA])
	defer who[agentA].CloseIdleConnections()
	var lags []time.Duration
	for i := range 30 {
		name := fmt.Sprintf("new-%d", i)
		if code := c.Do(t, http.MethodPost, slots, lease(fmt.Sprintf("new-%d", i), name), nil); code != http.StatusCreated {
			t.Fatalf("create a Lease: %d", code)
		}
		takes := attempt{by: agentA, method: http.MethodPut, path: slots + "/" + name, change: takeover("a"), says: held}
		if answer := takes.make(t, c, who, true); answer.Code != http.StatusOK {
			t.Fatalf("a Node that is not there is protected: %d %s", answer.Code, message(answer))
		}
		if code := c.Do(t, http.MethodPost, nodes, nodeOf(name, true), nil); code != http.StatusCreated {
			t.Fatalf("create a Node: %d", code)
		}
		made := time.Now()
		eventually(t, "it is protected", func() bool { return takes.asItHasTo(takes.make(t, c, who, true)) })
		lags = append(lags, time.Since(made))
	}
	slices.Sort(lags)
	t.Logf("of %d Nodes, half were protected within %s of being made, the last one after %s", len(lags), lags[len(lags)/2].Round(100*time.Microsecond), lags[len(lags)-1].Round(100*time.Microsecond))
}
