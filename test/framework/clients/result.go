package clients

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// SlowLatency is the latency above which a request counts as slow.
const SlowLatency = time.Second

// Request is one request of a client.
type Request struct {
	Client string
	// Sent is the time since the clients were started.
	Sent    time.Duration
	Latency time.Duration
	Err     error
}

// Result is what the clients have experienced.
type Result struct {
	// Requests holds all requests in the order in which they were sent.
	Requests []Request
	// Failed holds the requests that ended with an error.
	Failed []Request
	// Slow holds the requests that exceeded SlowLatency, whether or not they failed.
	Slow []Request
	// LeaderGaps holds, for each component in LeaderElected, the longest interval between two renewals of its Lease.
	LeaderGaps map[string]time.Duration
}

func newResult(requests []Request, leaderGaps map[string]time.Duration) Result {
	result := Result{Requests: slices.Clone(requests), LeaderGaps: leaderGaps}
	slices.SortFunc(result.Requests, func(a, b Request) int { return cmp.Compare(a.Sent, b.Sent) })
	for _, request := range result.Requests {
		if request.Err != nil {
			result.Failed = append(result.Failed, request)
		}
		if request.Latency > SlowLatency {
			result.Slow = append(result.Slow, request)
		}
	}
	return result
}

// Disruption returns the time from the first to the last request that failed or was slow.
func (r Result) Disruption() time.Duration {
	affected := slices.Concat(r.Failed, r.Slow)
	if len(affected) == 0 {
		return 0
	}
	slices.SortFunc(affected, func(a, b Request) int { return cmp.Compare(a.Sent, b.Sent) })
	return affected[len(affected)-1].Sent - affected[0].Sent
}

// String summarizes the result for each client, and lists the first failures.
func (r Result) String() string {
	const maxListed = 5
	var b strings.Builder
	fmt.Fprintf(&b, "%d requests, %d failed, %d slow, disrupted for %.1f s\n", len(r.Requests), len(r.Failed), len(r.Slow), r.Disruption().Seconds())
	for _, client := range []string{NewConnections, ClientGo, Informer, Service} {
		var latencies []time.Duration
		for _, request := range filterByClient(r.Requests, client) {
			latencies = append(latencies, request.Latency)
		}
		if len(latencies) == 0 {
			continue
		}
		slices.Sort(latencies)
		failed := filterByClient(r.Failed, client)
		slow := filterByClient(r.Slow, client)
		fmt.Fprintf(&b, "  %-15s %4d failed, %4d slow, median %s, slowest %s\n", client, len(failed), len(slow),
			latencies[len(latencies)/2].Round(time.Millisecond), slices.Max(latencies).Round(time.Millisecond))
		for _, request := range failed[:min(len(failed), maxListed)] {
			fmt.Fprintf(&b, "    at %.1f s, after %.1f s: %v\n", request.Sent.Seconds(), request.Latency.Seconds(), request.Err)
		}
		if len(slow) > 0 {
			fmt.Fprintf(&b, "    slow from %.1f s to %.1f s\n", slow[0].Sent.Seconds(), slow[len(slow)-1].Sent.Seconds())
		}
	}
	for _, name := range LeaderElected {
		fmt.Fprintf(&b, "  %s: at most %.1f s between renewals of its Lease\n", name, r.LeaderGaps[name].Seconds())
	}
	return b.String()
}

func filterByClient(requests []Request, client string) []Request {
	return slices.DeleteFunc(slices.Clone(requests), func(r Request) bool { return r.Client != client })
}
