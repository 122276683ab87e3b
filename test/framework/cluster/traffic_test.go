package cluster

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnAcknowledgedWriteThatIsGoneOrAnotherIsLost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte(`{"items": [{"metadata": {"name": "kept"}, "data": {"written": "kept"}}, {"metadata": {"name": "old"}, "data": {"written": "before"}},
			{"metadata": {"name": "never-acknowledged"}, "data": {"written": "x"}}]}`)) //nolint:errcheck // the client looks
	}))
	t.Cleanup(server.Close)
	traffic := &Traffic{reader: &admin{server.URL, server.Client()}, acked: map[string]string{"kept": "kept", "gone": "gone", "old": "old"}}
	if err := traffic.verify(t.Context()); err != nil {
		t.Fatal(err)
	}
	lost := slices.Sorted(slices.Values(traffic.Lost()))
	if !slices.Equal(lost, []string{"gone", "old"}) {
		t.Errorf("lost are %v, want gone and old", lost)
	}
}

func TestAGapIsBetweenTwoAnswersAndFailuresInItAreOneOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Stream
		request := func(takes time.Duration, err error) {
			begin := time.Now()
			time.Sleep(takes)
			s.note(begin, err)
			time.Sleep(pace)
		}
		request(0, nil)
		request(2*time.Second, errors.New("away"))
		request(2*time.Second, errors.New("away"))
		request(0, nil)
		request(slow, nil)
		request(0, errors.New("away"))
		if want := 4*time.Second + 3*pace; s.LongestGap != want {
			t.Errorf("the longest gap is %s, want %s", s.LongestGap, want)
		}
		if got := outages(s.Failures); len(got) != 2 || len(got[0]) != 2 || len(got[1]) != 1 {
			t.Errorf("outages are %v, want one of two requests and one of one", got)
		}
		if s.Answered != 3 || len(s.Slow) != 1 || s.FailureRate() != 0.5 {
			t.Errorf("%d answered, %d slow, %.2f failed; want 3, 1, 0.50", s.Answered, len(s.Slow), s.FailureRate())
		}
	})
}
