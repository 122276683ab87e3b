package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// Observers ask from outside of the nodes, the whole time: Traffic as clients do, through the balancer; Quorum asks each etcd member; Changes asks each
// kubelet for its Pods, past any network.
type Observers struct {
	Traffic *Traffic
	Quorum  *Quorum
	Changes *Changes

	cluster *Cluster
	cancel  context.CancelFunc
	group   sync.WaitGroup
}

// Observe begins when the cluster is healthy, and goes on until Stop, or until the test ends.
func (c *Cluster) Observe() *Observers {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	o := &Observers{cluster: c, cancel: cancel}
	c.t.Cleanup(o.end)
	var err error
	if o.Traffic, err = newTraffic(c); err != nil {
		c.t.Fatal(err)
	}
	if o.Quorum, err = newQuorum(c); err != nil {
		c.t.Fatal(err)
	}
	o.Changes = newChanges(c)
	for _, run := range []func(context.Context){o.Traffic.write, o.Traffic.read} {
		o.group.Go(func() { run(ctx) })
	}
	for i := range c.Nodes {
		o.group.Go(func() { o.Quorum.watch(ctx, i) })
		o.group.Go(func() { o.Changes.watch(ctx, i) })
	}
	return o
}

func (o *Observers) end() {
	o.cancel()
	o.group.Wait()
}

// Stop ends the observation, looks for every acknowledged write, and prints what was seen. It fails the test if a write is lost or quorum was, which no
// test of an upgrade can want. What else may not have been is for the test to say, of the fields.
func (o *Observers) Stop(t testing.TB) {
	t.Helper()
	o.end()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := o.Traffic.verify(ctx); err != nil {
		t.Errorf("look for what was written: %v", err)
	}
	fmt.Print(o.Report())
	if lost := o.Traffic.Lost(); len(lost) > 0 {
		t.Errorf("%d acknowledged writes are lost: %v", len(lost), lost)
	}
	if without := o.Quorum.Lost(); len(without) > 0 {
		t.Errorf("there was no quorum: %v", without)
	}
}

// Report says what was seen so far.
func (o *Observers) Report() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s\n", o.Traffic, o.Quorum)
	for _, i := range o.Changes.Intervals() {
		fmt.Fprintf(&b, "%s %s %-9s %s (%.1f s)\n", o.cluster.span(i), i.Node, i.Kind, i.What, i.To.Sub(i.From).Seconds())
	}
	return b.String()
}

// Interval is a time in which something was so with a node, or with the cluster, where Node is empty.
type Interval struct {
	Node     string
	Kind     Kind
	What     string
	From, To time.Time
}

func (i Interval) meets(j Interval) bool { return i.From.Before(j.To) && j.From.Before(i.To) }

// at is a time in seconds since the cluster was begun.
func (c *Cluster) at(t time.Time) float64 { return t.Sub(c.began).Seconds() }

func (c *Cluster) span(i Interval) string {
	return fmt.Sprintf("%+7.1fs to %+7.1fs", c.at(i.From), c.at(i.To))
}

func (i Interval) String() string {
	return fmt.Sprintf("%s %s %s for %.1f s from %s", i.Node, i.Kind, i.What, i.To.Sub(i.From).Seconds(), i.From.Format("15:04:05.0"))
}
