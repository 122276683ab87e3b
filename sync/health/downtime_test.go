package health

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/render"
)

// A story has one letter for each half second: w ready, a away, h it hangs, which takes a second. With + in front it was ready before.
func TestHowLongAnAPIServerWasAway(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name  string
		story string
		want  Downtime
	}{
		{"never", "wwww", Downtime{Known: true}},
		{"a bootstrap, in which it was never there", "aaaaaa", Downtime{}},
		{"before it was there nobody missed it", "aaaww", Downtime{Known: true}},
		{"once", "waaawww", Downtime{Known: true, Total: 1500 * ms, Longest: 1500 * ms}},
		{"twice: the sum, and the longer one", "waawaaaawaw", Downtime{Known: true, Total: 3500 * ms, Longest: 2000 * ms}},
		{"it has not come back", "waaa", Downtime{Known: true, Total: 1500 * ms, Longest: 1500 * ms, Ongoing: true}},
		{"what was ready before is missed from the beginning", "+aaaw", Downtime{Known: true, Total: 1500 * ms, Longest: 1500 * ms}},
		{"what was ready before, and still is", "+ww", Downtime{Known: true}},
		{"one that hangs is away", "whhw", Downtime{Known: true, Total: 2000 * ms, Longest: 2000 * ms}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				story, wasReady := strings.CutPrefix(c.story, "+")
				long := len(story) + strings.Count(story, "h")
				stop := startMeter(t.Context(), wasReady, func(ctx context.Context) bool {
					letter := story[0]
					story = story[1:]
					if letter == 'h' {
						select {
						case <-ctx.Done():
						case <-time.After(defaultMeterTimeout):
						}
					}
					return letter == 'w'
				})
				time.Sleep(time.Duration(long)*meterInterval - ms)
				got := stop()
				if got.Total = got.Total.Round(10 * ms); got.Longest.Round(10*ms) != c.want.Longest {
					t.Errorf("the longest gap was %s", got.Longest)
				}
				got.Longest = c.want.Longest
				if got != c.want || stop() == (Downtime{}) != (c.want == Downtime{}) {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

// On a busy machine the first answer takes longer than the change needs to end the API server.
func TestAnAPIServerIsSeenBeforeTheChangeEndsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Bool
		stop := startMeter(t.Context(), false, func(context.Context) bool {
			time.Sleep(100 * time.Millisecond)
			return !ended.Load()
		})
		ended.Store(true)
		time.Sleep(10 * time.Second)
		if away := stop(); !away.Known || away.Total < 9*time.Second {
			t.Errorf("%+v", away)
		}
	})
}

func TestAMeterThatIsStoppedDoesNotWaitForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan bool, 1)
		answers <- true
		stop := startMeter(t.Context(), false, func(ctx context.Context) bool {
			select {
			case answer := <-answers:
				return answer
			case <-ctx.Done():
				return false
			}
		})
		time.Sleep(10 * time.Second)
		began := time.Now()
		if away := stop(); away != (Downtime{Known: true}) {
			t.Errorf("%+v: a question that was broken off is counted", away)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("it took %s", took)
		}
	})
}

func TestAMachineThatWasSuspendedHasMissedNoAPIServer(t *testing.T) {
	start := time.Now()
	m := downtimeMeter{lastProbe: start}
	m.recordProbe(true, start)
	m.recordProbe(false, start.Add(time.Second))
	m.recordProbe(true, start.Add(time.Hour))
	if want := (Downtime{Known: true, Total: maxObservationGap, Longest: maxObservationGap}); m.downtime != want {
		t.Errorf("%+v", m.downtime)
	}
}

// listenAgain listens at an address that has just been let go.
func listenAgain(t *testing.T, address string) (listener net.Listener) {
	t.Helper()
	until(t, address+" is free", func() bool {
		var err error
		listener, err = net.Listen("tcp", address)
		return err == nil
	})
	return listener
}

// asked is a server's own account of when it was asked.
type asked struct {
	mutex sync.Mutex
	at    []time.Time
}

func (a *asked) note() {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.at = append(a.at, time.Now())
}

func (a *asked) times() []time.Time {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	return slices.Clone(a.at)
}

// again waits until it has been asked that often from now on.
func (a *asked) again(t *testing.T, n int) {
	t.Helper()
	n += len(a.times())
	until(t, "it is asked", func() bool { return len(a.times()) >= n })
}

func TestARealAPIServerThatGoesAwayAndComesBack(t *testing.T) {
	t.Parallel()
	var status atomic.Int32
	status.Store(http.StatusUnauthorized) // where anonymous requests are off
	var seen asked
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			seen.note()
		}
		w.WriteHeader(int(status.Load()))
	})
	server := httptest.NewTLSServer(answer)
	n := newTestNode(t, nil, &runtime{}, Config{APIServer: server.URL})
	stop := n.MeasureAPIServerDowntime(t.Context(), false, nil, nil)
	seen.again(t, 2)
	server.Close() // now it is refused
	before := seen.times()
	time.Sleep(3 * time.Second)
	again := httptest.NewUnstartedServer(answer)
	again.Listener.Close() //nolint:errcheck // nobody has connected
	again.Listener = listenAgain(t, strings.TrimPrefix(server.URL, "https://"))
	again.StartTLS()
	defer again.Close()
	seen.again(t, 2)
	status.Store(http.StatusInternalServerError) // it answers, but is not ready
	seen.again(t, 3)
	away := stop()
	// The gap begins with a question after the last that was answered, so after the arrival of the one before that.
	lastButOne, back := before[len(before)-2], seen.times()[len(before)]
	if most := back.Sub(lastButOne); !away.Known || !away.Ongoing || away.Longest < meterInterval || away.Longest > most || away.Total <= away.Longest {
		t.Errorf("%+v of a gap of less than %s, and a later one", away, most)
	}
}

func TestAnAPIServerThatHangsIsAskedAgain(t *testing.T) {
	t.Parallel()
	var seen asked
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if seen.note(); len(seen.times()) > 1 {
			testutil.NeverRespond(w, r)
		}
	}))
	defer server.Close()
	n := newTestNode(t, nil, &runtime{}, Config{APIServer: server.URL})
	n.limits.meterTimeout = defaultMeterTimeout
	stop := n.MeasureAPIServerDowntime(t.Context(), true, nil)
	seen.again(t, 4)
	if away := stop(); !away.Ongoing {
		t.Errorf("%+v", away)
	}
}

func TestAnAPIServerThatMovesIsAskedAtBothPlaces(t *testing.T) {
	t.Parallel()
	var seen asked
	var unhealthy atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if seen.note(); unhealthy.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	set := func(port string) render.Manifests {
		m := adopted(t, "kube-apiserver", "kube-apiserver")
		m.Pod.Spec.Containers[0].Args = []string{"--secure-port=" + port}
		return render.Manifests{m}
	}
	n := newTestNode(t, nil, &runtime{}, Config{})
	stop := n.MeasureAPIServerDowntime(t.Context(), false, set("1"), set(server.URL[strings.LastIndex(server.URL, ":")+1:]))
	seen.again(t, 3)
	if away := stop(); away != (Downtime{Known: true}) {
		t.Errorf("%+v", away)
	}
	unhealthy.Store(true)
	if away := n.MeasureAPIServerDowntime(t.Context(), false, wanted(t, ""))(); away != (Downtime{}) {
		t.Errorf("%+v without an API server", away)
	}
}

func BenchmarkAQuestionToAnAPIServer(b *testing.B) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	cpu := func() time.Duration {
		var usage syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage) //nolint:errcheck // of ourselves
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	began := cpu()
	for b.Loop() {
		if err := checkAPIServerReady(b.Context(), server.URL); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(cpu()-began)/float64(b.N)/1e6, "cpu-ms/op") // of both sides
}
