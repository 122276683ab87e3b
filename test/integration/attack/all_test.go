package attack

import "testing"

// group is the rows that one arena serves.
type group struct {
	name     string
	settings settings
	rows     []attack
}

func TestNoAttackChangesTheNode(t *testing.T) {
	t.Parallel()
	var all table
	o := newOutside(t)
	t.Cleanup(func() { all.print(t) })
	groups := []group{
		{"names", settings{}, names()},
		{"links", settings{}, links(o)},
		{"rewrites", settings{source: "history: ff-only"}, rewrites()},
		{"remote", settings{}, remoteBases(o)},
		signatures(),
		versions(),
		minimum(),
	}
	// These groups exhaust the limits on time and size, so only the attack shard runs them.
	if !testing.Short() {
		groups = append(groups, []group{
			{"packs", settings{source: smallLimits}, packs()},
			{"slow packs", settings{source: smallLimits, timeout: maxWork / 2}, slowPacks()},
			{"sizes", settings{}, sizes()},
			{"yaml", settings{}, yamls()},
			{"renders", settings{}, renders()},
			{"slow renders", settings{}, slowRenders()},
		}...)
	}
	for _, g := range groups {
		g.run(t, &all)
	}
}

// run runs the rows one after the other, in one arena for as long as it is as good as new. Other groups run beside it.
func (g group) run(t *testing.T, all *table) {
	t.Run(g.name, func(t *testing.T) {
		t.Parallel()
		var a *arena
		for _, row := range g.rows {
			if a == nil {
				a = newArena(t, g.settings)
			}
			usable := false
			t.Run(row.name, func(own *testing.T) {
				a.lend(own)
				defer a.lend(t)
				result := &line{name: row.name}
				defer all.add(result)
				usable = a.attack(row, result)
			})
			if !usable {
				a = nil
			}
		}
	})
}

// lend lets another test speak for the arena.
func (a *arena) lend(t testing.TB) { a.t, a.repository.T, a.agent.t = t, t, t }
