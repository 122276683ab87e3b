//go:build bench

package bench

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var sourceRounds = flag.Int("source-rounds", 9, "measure each figure of the source in so many rounds")

// The sides that the source is measured on. gitsrc alone is a program that links it and nothing else of perch.
const (
	ours  = "perch"
	alone = "gitsrc alone"
	line  = "git fetch"
	loop  = "ls-remote loop"
)

// side is one of those that do the same work in the same round.
type side struct {
	name    string
	measure func() turn
}

// compared is what each side came to.
type compared struct {
	b     *testing.B
	sides []side
	turns map[string]turns // by the side's name
}

// compare lets all sides measure in each round. Who goes first changes with each round: who goes later finds warmer caches.
// The round before the first one is not counted.
func compare(b *testing.B, prepare func(), sides ...side) compared {
	b.Helper()
	c := compared{b, sides, map[string]turns{}}
	for _, s := range sides {
		c.turns[s.name] = turns{}
	}
	for round := range *sourceRounds + 1 {
		prepare()
		for i := range sides {
			s := sides[(round+i)%len(sides)]
			if t := s.measure(); round > 0 {
				c.turns[s.name].add(t)
			}
		}
	}
	return c
}

// say prints a quantity of those sides that have it: the median, and the least and the most of all rounds.
func (c compared) say(unit string) {
	var text []string
	for _, s := range c.sides {
		f := c.turns[s.name][unit]
		if f == nil {
			continue
		}
		text = append(text, fmt.Sprintf("%s %s (%s to %s)", s.name, number(f.median()), number(f.quantile(0)), number(f.quantile(1))))
		c.b.ReportMetric(f.median(), strings.ReplaceAll(s.name, " ", "-")+"-"+unit)
	}
	if len(text) > 0 {
		say(c.b, "%s: %s", unit, strings.Join(text, "; "))
	}
}

// ratio prints how one side compares with another, round by round, and returns the median.
func (c compared) ratio(unit, one, other string) float64 {
	ratios := c.turns[one][unit].over(c.turns[other][unit])
	say(c.b, "%s of %s over that of %s: %s (%s to %s)", unit, one, other, number(ratios.median()), number(ratios.quantile(0)), number(ratios.quantile(1)))
	return ratios.median()
}

// goal says whether a figure is where it should be. It fails nothing: a busy machine is no defect.
func (c compared) goal(what string, got, most float64) {
	verdict := "met"
	if got > most {
		verdict = "NOT met"
	}
	fmt.Printf("goal:   %s: %s: %s, at most %s: %s\n", c.b.Name(), what, number(got), number(most), verdict)
}

// number is three digits of a small figure, and all of a large one.
func number(f float64) string {
	if f >= 100 {
		return fmt.Sprintf("%.0f", f)
	}
	return fmt.Sprintf("%.3g", f)
}
