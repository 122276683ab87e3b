// Package plan turns a seed into a sequence of jobs, each with a fault.
package plan

import (
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/test/e2e/robustness/faults"
	"github.com/perch-gitops/perch/test/e2e/robustness/jobs"
)

const (
	// longDuration outlasts the health deadline, and the two minutes after which the verdict must have noticed an outage.
	longDuration = 150 * time.Second
	// longestDuration also outlasts the four minutes that kubeadm's startup probes add to the deadline of a Pod that is starting.
	longestDuration = 330 * time.Second
	// pairsPerLongFault is the average distance between two faults of each of these durations.
	pairsPerLongFault = 10

	minShortDuration, maxShortDuration = 10 * time.Second, 30 * time.Second
	maxDelay                           = 3 * time.Second
)

// Pair is a job with a fault.
type Pair struct {
	Job   jobs.Job
	Fault faults.Fault
	// Delay is the time from Step to the fault, or from the fault to the job if that comes second. The fault lasts for Duration.
	Step            jobs.Step
	Delay, Duration time.Duration
	// IsElsewhere lets the fault strike another machine than the changing one, if the shape has one.
	IsElsewhere bool
	// Choice selects the job's machine, and the victim among the other machines.
	Choice int
}

// Generate returns the endless sequence of a seed in a shape. It repeats no job before it has played all others, and likewise no fault.
func Generate(seed uint64, shape string) iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		stream := fnv.New64a()
		stream.Write([]byte(shape))
		random := rand.New(rand.NewPCG(seed, stream.Sum64()))
		drawJob, drawFault := newDeck(random, jobs.List()), newDeck(random, faults.List())
		for {
			p := Pair{Job: drawJob(), Fault: drawFault()}
			p.Step = p.Job.Steps[random.IntN(len(p.Job.Steps))]
			p.Delay = time.Duration(random.Int64N(int64(maxDelay))).Truncate(100 * time.Millisecond)
			p.Duration = minShortDuration + time.Duration(random.Int64N(int64(maxShortDuration-minShortDuration))).Truncate(time.Second)
			switch random.IntN(pairsPerLongFault) {
			case 0:
				p.Duration = longDuration
			case 1:
				p.Duration = longestDuration
			}
			p.IsElsewhere = random.IntN(2) == 0
			p.Choice = random.IntN(maxChoices)
			if !yield(p) {
				return
			}
		}
	}
}

// maxChoices is divisible by each number of machines from which a pair chooses.
const maxChoices = 12

func newDeck[T any](random *rand.Rand, cards []T) (draw func() T) {
	var order []int
	return func() T {
		if len(order) == 0 {
			order = random.Perm(len(cards))
		}
		card := cards[order[0]]
		order = order[1:]
		return card
	}
}

// String returns the form that Parse reads: JOB,FAULT,STEP,DELAY,DURATION,here|elsewhere,CHOICE.
func (p Pair) String() string {
	place := "here"
	if p.IsElsewhere {
		place = "elsewhere"
	}
	return fmt.Sprintf("%s,%s,%s,%s,%s,%s,%d", p.Job.Name, p.Fault.Name, p.Step, p.Delay, p.Duration, place, p.Choice)
}

// Parse reads pairs that are separated by spaces.
func Parse(text string) (pairs []Pair, err error) {
	for word := range strings.FieldsSeq(text) {
		p, isValid := parsePair(strings.Split(word, ","))
		if !isValid {
			return nil, fmt.Errorf("invalid pair %q: want JOB,FAULT,STEP,DELAY,DURATION,here|elsewhere,CHOICE with a step of that job", word)
		}
		pairs = append(pairs, p)
	}
	return pairs, nil
}

func parsePair(fields []string) (p Pair, isValid bool) {
	const fieldCount = 7
	if len(fields) != fieldCount {
		return p, false
	}
	job := slices.IndexFunc(jobs.List(), func(j jobs.Job) bool { return j.Name == fields[0] })
	fault := slices.IndexFunc(faults.List(), func(f faults.Fault) bool { return f.Name == fields[1] })
	delay, delayErr := time.ParseDuration(fields[3])
	duration, durationErr := time.ParseDuration(fields[4])
	choice, choiceErr := strconv.ParseUint(fields[6], 10, 8)
	if job < 0 || fault < 0 || errors.Join(delayErr, durationErr, choiceErr) != nil {
		return p, false
	}
	p = Pair{
		Job: jobs.List()[job], Fault: faults.List()[fault], Step: jobs.Step(fields[2]),
		Delay: delay, Duration: duration, IsElsewhere: fields[5] == "elsewhere", Choice: int(choice),
	}
	return p, slices.Contains(p.Job.Steps, p.Step) && (p.IsElsewhere || fields[5] == "here")
}
