package rule

import (
	"fmt"
)

// steps are all that can happen in a state.
func (s *setting) steps(w world, out []next) []next {
	fault := w // what it becomes by one more fault
	fault.faults++
	mayFail := w.faults < s.faults
	for i := range w.agents {
		a := w.agents[i]
		if a.late != 0 { // is applied, or was lost on its way
			n := w
			holder := uint8(none)
			if a.late == lateTake {
				holder = uint8(i) + 1
			}
			s.write(&n, s.group[i], int(a.lateAt), a.lateStale, holder)
			n.agents[i].late, n.agents[i].lateAt, n.agents[i].lateStale = 0, 0, false
			out = append(out, next{world: n, by: label{"its late write arrives", i, -1}})
			n = w
			n.agents[i].late, n.agents[i].lateAt, n.agents[i].lateStale = 0, 0, false
			out = append(out, next{world: n, by: label{"its late write never arrives", i, -1}})
		}
		if !a.exists {
			continue
		}
		if !a.ready || mayFail {
			n := fault
			if !a.ready {
				n = w
			}
			n.agents[i].ready = !a.ready
			out = append(out, next{world: n, by: label{"changes whether it is ready", i, -1}})
		}
		if mayFail {
			n := fault
			n.agents[i] = agent{at: down, late: a.late, lateAt: a.lateAt, lateStale: a.lateStale}
			n.forget() // its result has gone with it
			out = append(out, next{world: n, by: label{"is deleted, and gone for good", i, -1}, fault: true})
		}
		if a.at == down {
			n := w
			n.agents[i].goTo(idle)
			out = append(out, next{world: n, by: label{"its agent starts", i, -1}})
			if mayFail {
				out = s.unlock(fault, i, out)
			}
			continue
		}
		if mayFail {
			n := fault
			n.agents[i].goTo(down)
			n.agents[i].looked = false
			out = append(out, next{world: n, by: label{"its agent dies", i, -1}})
		}
		out = s.step(w, i, out)
	}
	return out
}

// unlock is an operator's word that a node whose agent is down does not come back with its change.
func (s *setting) unlock(w world, i int, out []next) []next {
	for slot, holder := range w.holders[s.group[i]] {
		if int(holder) == i+1 {
			n := w
			s.write(&n, s.group[i], slot, false, none)
			n.agents[i].unlocked = true
			out = append(out, next{world: n, by: label{"an operator takes its slot away", i, slot}, fault: true})
		}
	}
	return out
}

// step is what one agent does next.
func (s *setting) step(w world, i int, out []next) []next {
	a, group := w.agents[i], s.group[i]
	to := func(at uint8, by string, edit func(*agent)) {
		n := w
		if edit != nil {
			edit(&n.agents[i])
		}
		n.agents[i].goTo(at)
		out = append(out, next{world: n, by: label{by, i, -1}})
	}
	settle := uint8(tell)
	if s.without.telling {
		settle = list
	}
	ask := func(by string, then func()) { // a read fails, or is answered
		to(settle, by, nil)
		then()
	}
	land := func() {
		if !a.back {
			to(settle, "lands and runs the commit", func(a *agent) { a.changing, a.runs, a.recovered, a.off = false, true, a.off, false })
		}
		to(settle, "has rolled the commit back and blocks it", func(a *agent) { a.changing, a.blocked, a.off, a.back = false, true, false, false })
		if s.excuses {
			to(settle, "has rolled the commit back, which is not to blame", func(a *agent) { a.changing, a.off, a.back = false, true, false })
		}
		if s.excuses && !a.back {
			to(settle, "rolls back", func(a *agent) { a.back = true })
		}
		to(settle, "is not healthy", nil)
	}
	blocked := func(then uint8) {
		if s.blocked(w, i) == nil {
			to(then, "reads what was blocked", nil)
		} else {
			to(settle, "reads what was blocked, and does not go", nil)
		}
	}
	wants := uint8(read)
	if s.without.rejudging {
		wants = judge
	}
	switch a.at {
	case idle:
		if a.changing {
			land()
		} else if !a.runs && !a.blocked {
			to(wants, "wants the commit", nil)
			if s.without.rereading && a.may {
				to(begin, "remembers that it holds a rollout slot", nil)
			}
		}
		if a.runs != a.saysRuns || (a.blocked || a.back) != a.saysBlocked || (a.off && !a.back) != a.saysOff || a.may || !a.looked {
			to(settle, "settles", nil)
		}
	case judge:
		ask("reading what was blocked fails", func() { blocked(read) })
	case read:
		ask("reading the slots fails", func() {
			edit := func(a *agent) {
				a.seen, a.stale, a.warned = w.holders[group], [most2]bool{}, w.refuses(i)
			}
			if s.without.renewing && w.holds(i) {
				to(begin, "reads that it holds a slot", func(a *agent) { edit(a); a.may = true })
				return
			}
			to(members, "reads the slots", edit)
		})
	case members:
		ask("reading the nodes fails", func() {
			var was, up, ran uint8
			for j, other := range w.agents {
				if other.exists && s.group[j] == group {
					was |= 1 << j
					if other.ready {
						up |= 1 << j
					}
					if other.saysRuns {
						ran |= 1 << j
					}
				}
			}
			unknown := s.without.life
			for _, holder := range a.seen {
				unknown = unknown || holder != none && was>>(holder-1)&1 == 0
			}
			if unknown {
				to(missing, "reads the nodes", func(a *agent) { a.was, a.wasUp, a.ran = was, up, ran })
				return
			}
			s.choose(i, was, up, ran, 0, a.seen, to, settle)
		})
	case missing:
		ask("asking for holders fails", func() {
			gone := uint8(0)
			for _, holder := range a.seen {
				if holder != none && (!w.agents[holder-1].exists || s.without.life) {
					gone |= 1 << (holder - 1)
				}
			}
			s.choose(i, a.was, a.wasUp, a.ran, gone, a.seen, to, settle)
		})
	case first:
		ask("reading the first group fails", func() {
			switch {
			case s.done(w, i) != nil:
				to(settle, "reads the first group, which is not done", nil)
			case s.without.slotsBefore:
				to(last, "reads the first group, and not its slots", nil)
				out[len(out)-1].wrong = s.firstChanges(&w)
			default:
				to(firstHas, "reads the first group", nil)
			}
		})
	case firstHas:
		ask("reading the first group's slots fails", func() {
			if s.released(w, i) != nil {
				to(settle, "reads that the first group holds a slot", nil)
				return
			}
			to(last, "reads the first group's slots", nil)
			out[len(out)-1].wrong = s.firstChanges(&w)
		})
	case last:
		ask("reading what was blocked fails", func() { blocked(note) })
	case note:
		to(take, "remembers", func(a *agent) { a.may = a.may || !s.without.remembering })
	case take, free:
		out = s.written(w, i, settle, out)
	case begin:
		to(fly, "begins", func(a *agent) { a.changing, a.may = true, true })
		last := &out[len(out)-1]
		switch {
		case !w.holds(i):
			last.wrong = fmt.Sprintf("node %d begins without a slot", i)
		case a.warned:
			last.wrong = fmt.Sprintf("node %d begins with a commit that was blocked before it looked", i)
		}
	case fly:
		land()
	case tell:
		then := uint8(idle)
		if (!a.changing || s.without.well) && (a.may || !a.looked) {
			then = list
		}
		said := func(a *agent) {
			a.saysRuns, a.saysBlocked, a.saysOff = a.runs, a.blocked || a.back, a.off && !a.back
		}
		if s.without.telling {
			then = idle
		}
		to(then, "tells where it stands", said)
		out[len(out)-1].forget()
		if w.faults < s.faults {
			to(idle, "tells where it stands, and does not hear the answer", said)
			out[len(out)-1].faults++
			out[len(out)-1].forget()
		}
		to(idle, "telling where it stands fails", nil)
	case list:
		if a.changing && !s.without.well || !a.may && a.looked {
			to(tell, "has nothing to give back", nil)
			break
		}
		to(idle, "reading its slots fails", nil)
		for slot, holder := range w.holders[group] {
			if int(holder) == i+1 {
				to(free, "reads its slots", func(a *agent) { a.slot, a.seen[slot] = uint8(slot), holder })
				return out
			}
		}
		if a.late != 0 && !s.without.patience {
			to(idle, "reads that it has no slot, and is not sure", nil)
		} else {
			to(forget, "reads that it has no slot", nil)
		}
	case forget:
		then := uint8(idle)
		if s.without.telling {
			then = tell
		}
		to(then, "forgets", func(a *agent) { a.may, a.looked = false, true })
	}
	return out
}

// written is what can become of a write.
func (s *setting) written(w world, i int, settle uint8, out []next) []next {
	a, group := w.agents[i], s.group[i]
	holder, kind, good, bad := uint8(i)+1, uint8(lateTake), uint8(begin), settle
	if a.at == free {
		holder, kind, good, bad = none, lateFree, list, idle
	}
	slot, stale := int(a.slot), a.stale[a.slot]
	add := func(n world, at uint8, by string) {
		if at == begin && a.at == take {
			n.agents[i].warned = a.warned
		}
		n.agents[i].goTo(at)
		out = append(out, next{world: n, by: label{by, i, slot}})
	}
	n := w
	n.agents[i].at = idle
	if s.write(&n, group, slot, stale, holder) {
		if a.at == take {
			n.agents[i].may = true
		}
		add(n, good, "writes the slot")
		if n.agents[i].may = a.may; w.faults < s.faults {
			n.faults++
			add(n, bad, "writes the slot, and does not hear the answer")
		}
	} else {
		add(n, bad, "writes the slot, which has changed")
	}
	add(w, bad, "writing the slot fails")
	if a.late == 0 && w.faults < s.faults {
		n = w
		n.faults++
		n.agents[i].late, n.agents[i].lateAt, n.agents[i].lateStale = kind, a.slot, stale
		add(n, bad, "writes the slot, and nobody knows what becomes of it")
	}
	return out
}
