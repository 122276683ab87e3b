package rule

import (
	"fmt"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func nameOf(i int) string { return string(rune('a' + i)) }

func (s *setting) want(i int) Request {
	w := Request{Node: nameOf(i), Commit: wanted, Place: nodeselect.Place{Group: group(fmt.Sprint(s.group[i]), s.most[s.group[i]], 0), Index: s.group[i]}}
	for g := range s.group[i] {
		w.Place.Before = append(w.Place.Before, group(fmt.Sprint(g), s.most[g], 0))
	}
	return w
}

// against is what a node is told by what it reads at this moment, when it has found a slot and nothing else that it has read was in its way.
func (s *setting) against(i int, again bool, f Fleet) error {
	want := s.want(i)
	want.IsRetry = again
	if f.Groups == nil {
		f.Groups = map[string]Group{}
	}
	f.Groups[want.Place.Group.Name] = Group{Members: []Node{{Name: want.Node, Ready: true}}, Slots: []Slot{{Holder: want.Node}}}
	f.Loaded, f.Now = AllParts, noon
	return Decide(want, &f).Err
}

// blocked is what it is told of what nodes have blocked.
func (s *setting) blocked(w world, i int) error {
	var f Fleet
	for j, a := range w.agents {
		says := Node{Name: nameOf(j), Ready: a.ready, DesiredCommit: wanted}
		switch {
		case !a.exists:
			continue
		case a.saysBlocked:
			says.Blocked = &Block{Commit: wanted}
		case a.saysOff && !s.without.backingOff:
			says.Blocked = &Block{Commit: wanted, Until: noon}
		case a.saysRuns && a.recovered:
			says.RolledBack = []Rollback{{Block: Block{Commit: wanted, Until: noon}, SucceededAt: noon}}
		default:
			continue
		}
		f.Blocked = append(f.Blocked, says)
	}
	if len(f.Blocked) == 0 {
		return nil // as for all who ask
	}
	return s.against(i, w.agents[i].off && !s.without.again, f)
}

func commitOf(runs bool) string {
	if runs {
		return wanted
	}
	return older
}

// done is what a node of the second group is told of the nodes of the first one.
func (s *setting) done(w world, i int) error {
	var first Group
	for j, a := range w.agents {
		if a.exists && s.group[j] == 0 {
			first.Members = append(first.Members, Node{Name: nameOf(j), Ready: a.ready, Commit: commitOf(a.saysRuns), DesiredCommit: wanted, WaitingFor: lifecycle.CheckSlot})
		}
	}
	return s.against(i, w.agents[i].off, Fleet{Groups: map[string]Group{"0": first}})
}

// released is what it is told of that group's slots.
func (s *setting) released(w world, i int) error {
	var first Group
	gone := map[string]bool{}
	for slot, holder := range w.holders[0] {
		if holder != none {
			name := nameOf(int(holder) - 1)
			first.Slots = append(first.Slots, Slot{Index: slot, Holder: name})
			gone[name] = !w.agents[holder-1].exists
		}
	}
	return s.against(i, w.agents[i].off, Fleet{Groups: map[string]Group{"0": first}, DeletedHolders: gone})
}

// firstChanges says that a second group goes on while the first one is at it.
func (s *setting) firstChanges(w *world) string {
	for j, a := range w.agents {
		if s.group[j] == 0 && a.exists && a.changing && !a.unlocked {
			return fmt.Sprintf("the second group begins while node %d of the first one changes", j)
		}
	}
	return ""
}

// choose has a node find a slot. Whether others have had their chance is left open.
func (s *setting) choose(i int, was, up, ran, gone uint8, seen [most2]uint8, to func(uint8, string, func(*agent)), settle uint8) {
	key := [8]uint8{uint8(i), was, up, ran, gone, seen[0], seen[1]}
	slots, known := s.choices[key]
	if !known {
		slots = s.place(i, seen, was, up, ran, gone)
		s.choices[key] = slots
	}
	next := uint8(last)
	switch {
	case s.group[i] > 0:
		next = first
	case s.without.rejudging:
		next = note
	}
	for _, slot := range slots {
		if slot < 0 {
			to(settle, "has to wait for a slot", nil)
		} else {
			to(next, "finds a slot", func(a *agent) { a.slot = uint8(slot) })
		}
	}
}

// place returns the slots that a node may take: if nobody has had his chance, and if all have; -1 if it has to wait.
func (s *setting) place(i int, seen [most2]uint8, was, up, ran, gone uint8) (slots [2]int) {
	var own Group
	f := Fleet{Loaded: AllParts, Now: noon, DeletedHolders: map[string]bool{}, EligibleSince: map[string]time.Time{}}
	for slot, holder := range seen[:s.most[s.group[i]]] {
		own.Slots = append(own.Slots, Slot{Index: slot, ResourceVersion: "1"})
		if holder != none {
			own.Slots[slot].Holder = nameOf(int(holder) - 1)
		}
	}
	for j := range most3 {
		if was>>j&1 == 1 {
			own.Members = append(own.Members, Node{Name: nameOf(j), Ready: up>>j&1 == 1, Commit: commitOf(ran>>j&1 == 1), DesiredCommit: wanted, WaitingFor: lifecycle.CheckSlot})
		}
		f.DeletedHolders[nameOf(j)] = gone>>j&1 == 1
	}
	want := s.want(i)
	f.Groups = map[string]Group{want.Place.Group.Name: own}
	for passed := range slots {
		d := Decide(want, &f)
		if slots[passed] = d.Slot.Index; d.Err != nil {
			slots[passed] = -1
		}
		for j := range most3 {
			f.EligibleSince[nameOf(j)] = noon.Add(-2 * PriorityTimeout)
		}
	}
	return slots
}
