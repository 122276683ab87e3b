package simulator

import (
	"math/rand/v2"
	"slices"
	"time"
)

// This file draws events from a seed.

// sequence returns the events of a seed.
func sequence(seed uint64) []event {
	begin := startOf(seed)
	events := drawCommonEvents(seed)
	r := rand.New(rand.NewPCG(seed, 3))
	insert := func(kinds []happening) {
		for range 1 + r.IntN(4) {
			e := randomEvent(r, anyOf(r, kinds), 0)
			events = slices.Insert(events, r.IntN(len(events)+1), e)
		}
	}
	if begin.hasStandIn {
		insert(standInEvents)
	}
	if begin.hasSecret {
		insert(secretEvents)
	}
	if r.IntN(3) == 0 {
		insert(imageEvents)
	}
	if begin.hasRehearsalEvents {
		events = slices.Insert(events, r.IntN(len(events)+1), drawRehearsalEvents(r, begin.nodes)...)
	}
	if r.IntN(6) == 0 {
		insert(restartEvents)
	}
	if begin.nodes > 1 && r.IntN(3) == 0 {
		events = slices.Insert(events, r.IntN(len(events)+1), drawPartitionEvents(r)...)
	}
	return events
}

// drawCommonEvents returns a random sequence, a short one more often: most faults need few events. It draws from a few kinds of them (swarm testing: Groce et al., ISSTA
// 2012), since of sixty kinds those that matter to each other would hardly ever meet. For the same reason every second sequence keeps to one subject.
func drawCommonEvents(seed uint64) []event {
	r := rand.New(rand.NewPCG(seed, 0))
	nodes, known := startOf(seed).nodes, happenings
	if r.IntN(2) == 0 {
		kind := anyOf(r, among(nodes, happenings))
		known = subjects[slices.IndexFunc(subjects, func(s []happening) bool { return slices.ContainsFunc(s, kind.is) })]
	}
	push := pushes[r.IntN(2)] // of one Pod, or of several
	kinds := []happening{push}
	for range 1 + r.IntN(5) {
		kinds = append(kinds, anyOf(r, among(nodes, known)))
	}
	events, pod := make([]event, 1+r.IntN(1+r.IntN(12))), r.IntN(len(pods))
	for i := range events {
		events[i] = randomEvent(r, anyOf(r, kinds), pod)
	}
	if slices.ContainsFunc(events, func(e event) bool { return e.nth > 0 }) { // it waits for something to change
		last := randomEvent(r, push, pod)
		last.nth = 0
		events = append(events, last)
	}
	if r.IntN(8) == 0 {
		events[0].after += 6 * time.Minute // until neither the change nor its rollback has got healthy
		return append(degrading(r, push, pod), events...)
	}
	return events
}

// degrading leaves nodes degraded. That takes an outage which begins in the middle of a change, and chance seldom has anything else follow while it lasts.
func degrading(r *rand.Rand, push happening, pod int) []event {
	change := randomEvent(r, push, pod)
	change.after, change.node, change.nth = 0, 0, 0 // the nodes are told of it
	return []event{{after: 3 * time.Minute, what: "break all Pods of a node", node: everywhere, a: 12 + r.IntN(13), turning: slices.Index(turnings, "manifests/"), nth: 1}, change}
}

// among are those that matter to so many nodes. What happens to a fleet alone comes more often there.
func among(nodes int, all []happening) []happening {
	known := slices.Clone(all)
	for i := range known {
		if known[i].many {
			known[i].odds *= 4 * (nodes - 1)
		}
	}
	return known
}

// anyOf chooses one of them by their odds.
func anyOf(r *rand.Rand, among []happening) happening {
	all := 0
	for _, h := range among {
		all += h.odds
	}
	at := r.IntN(all)
	for _, h := range among {
		if at -= h.odds; at < 0 {
			return h
		}
	}
	panic("unreachable")
}

// randomEvent is about one Pod more often than about others: what happens to that one twice finds more than what happens to two.
func randomEvent(r *rand.Rand, of happening, pod int) event {
	after := []time.Duration{0, time.Second, 5 * time.Second, 20 * time.Second, time.Minute, 5 * time.Minute, 20 * time.Minute}[r.IntN(7)]
	e := event{after: after + time.Duration(r.IntN(1000))*time.Millisecond, what: of.what, node: r.IntN(1 + everywhere), a: r.IntN(1000), b: r.IntN(1000)}
	e.after = max(e.after, 100*time.Millisecond) // the agents have polled by then, as all have that keep revisions
	if r.IntN(2) == 0 {
		e.a, e.b = e.a-e.a%len(pods)+pod, e.b-e.b%len(pods)+pod
	}
	switch r.IntN(12) {
	case 0:
		e.nth = 1 + r.IntN(40)
	case 1, 2, 3, 4, 5:
		e.turning, e.nth = 1+r.IntN(len(turnings)-2), 1+r.IntN(2)
	}
	return e
}

// turnings are what an agent writes where something changes: it is to have a rollout slot, it begins, it is under way, it has a copy of etcd's data, it writes or removes files of ConfigMaps,
// it tells how a change has ended. The first is all that it writes. The last is only for drawRehearsalEvents.
//
// Many an event waits for one of them: half of all faults need two things at one moment, and chance seldom has them meet.
var turnings = []string{"", "state/turn.json", "state/revisions/", "state/state.json", "manifests/", "state/etcd", "volumes", "state/notifications.json", rehearsalPrefix}

// awaits has an event happen in the middle of what an agent does: of each where it is to happen everywhere.
func (w *world) awaits(e event) {
	for i, n := range w.nodes {
		then := e
		switch {
		case e.node == everywhere:
			then.node = i
		case e.b%len(w.nodes) != i:
			continue
		}
		n.inject(func(f *faults) { f.awaited = append(f.awaited, then) })
	}
}
