package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Kind says what was so in an Interval.
type Kind string

const (
	// Changing: a Pod of the control plane is another than the one that was ready last, or has another image, or there is none, until it is ready.
	Changing Kind = "changing"
	// Unhealthy: a Pod that was ready is not, without being another.
	Unhealthy Kind = "unhealthy"
	// InFlight: the node's agent has begun a change and neither confirmed nor taken it back, by its state.json.
	InFlight Kind = "in progress"
	// Silent: the kubelet tells nobody of its Pods.
	Silent Kind = "silent"
)

// Changes watches the control-plane Pods of each node through its kubelet's own socket, and its agent's state, several times a second.
type Changes struct {
	cluster *Cluster
	mutex   sync.Mutex
	open    map[string]*Interval // by node, kind and what
	done    []Interval
	ready   map[string]version // of the Pod that was ready last, by node and component
}

// version tells a Pod from the one before it. One that is updated in place keeps its UID, and has the new image at once, while the old container is still ready.
type version struct {
	uid              types.UID
	image, container string
}

func versionOf(pod corev1.Pod) version {
	v := version{uid: pod.UID}
	if len(pod.Spec.Containers) > 0 && len(pod.Status.ContainerStatuses) > 0 {
		v.image, v.container = pod.Spec.Containers[0].Image, pod.Status.ContainerStatuses[0].ContainerID
	}
	return v
}

const lookEvery = 300 * time.Millisecond

func newChanges(c *Cluster) *Changes {
	return &Changes{cluster: c, open: map[string]*Interval{}, ready: map[string]version{}}
}

func (c *Changes) watch(ctx context.Context, i int) {
	m := c.cluster.Nodes[i]
	for ctx.Err() == nil {
		begin := time.Now()
		c.look(ctx, m)
		sleep(ctx, lookEvery-time.Since(begin))
	}
}

func (c *Changes) look(ctx context.Context, m *Member) {
	limit, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	pods, err := m.ControlPlane(limit)
	remembers, stateErr := m.Remembers()
	if ctx.Err() != nil {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.set(m.Name, Silent, "kubelet", err != nil)
	if err == nil {
		for _, component := range Components {
			c.pod(m.Name, component, pods)
		}
	}
	if stateErr == nil {
		c.set(m.Name, InFlight, "perch", remembers.InFlight != nil)
	}
}

// pod says how one is. A Pod that was never seen ready is changing: Observe begins when all are.
func (c *Changes) pod(name, component string, pods map[string]corev1.Pod) {
	pod, found := pods[component]
	key := name + " " + component
	now, last := versionOf(pod), c.ready[key]
	known := found && last.uid == now.uid && (last.image == now.image || now.image == "")
	ready := found && node.Ready(&pod) && (known || last.container != now.container)
	if ready && !known && last.uid != "" {
		c.set(name, Changing, component, true) // it may be so swift that it was never seen unready
	}
	if ready {
		c.ready[key] = now
	}
	c.set(name, Unhealthy, component, known && !ready)
	c.set(name, Changing, component, !known && !ready)
}

// set begins or ends an interval.
func (c *Changes) set(name string, kind Kind, what string, is bool) {
	key := name + " " + what + string(kind)
	interval := c.open[key]
	switch {
	case is && interval == nil:
		c.open[key] = &Interval{Node: name, Kind: kind, What: what, From: time.Now()}
	case !is && interval != nil:
		interval.To = time.Now()
		c.done = append(c.done, *interval)
		delete(c.open, key)
	}
}

// Intervals are all so far, by when they began. Those that have not ended yet end now.
func (c *Changes) Intervals() []Interval {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	all := slices.Clone(c.done)
	for _, interval := range c.open {
		ongoing := *interval
		ongoing.To = time.Now()
		all = append(all, ongoing)
	}
	slices.SortFunc(all, func(a, b Interval) int { return a.From.Compare(b.From) })
	return all
}

// Of are a node's intervals of some kinds.
func (c *Changes) Of(name string, kinds ...Kind) []Interval {
	return slices.DeleteFunc(c.Intervals(), func(i Interval) bool { return i.Node != name || !slices.Contains(kinds, i.Kind) })
}

// Together says where two nodes were in intervals of these kinds at the same time.
func (c *Changes) Together(kinds ...Kind) []string {
	all := slices.DeleteFunc(c.Intervals(), func(i Interval) bool { return !slices.Contains(kinds, i.Kind) })
	var found []string
	for n, i := range all {
		for _, j := range all[n+1:] {
			if i.Node != j.Node && i.meets(j) {
				found = append(found, fmt.Sprintf("%s: %s %s (%s); %s: %s %s (%s)", i.Node, i.What, i.Kind, c.cluster.span(i), j.Node, j.What, j.Kind, c.cluster.span(j)))
			}
		}
	}
	return found
}
