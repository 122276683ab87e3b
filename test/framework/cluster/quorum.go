package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Quorum asks each etcd member several times a second for a key: whether it answers at all, and whether a quorum answers through it.
type Quorum struct {
	cluster *Cluster
	client  *http.Client
	mutex   sync.Mutex
	members [3]member
	began   time.Time

	ups      int       // members that are up, as it is known
	since    time.Time // when
	fewest   int       // members up at the same time
	noQuorum []Interval
	served   time.Time     // when any member last gave a quorum's answer
	silence  time.Duration // the longest between two of those
}

// member is what is known of one.
type member struct {
	up    bool
	asked int
	down  int // times it did not answer
	leads int // times a quorum answered through it
}

const askEtcdEvery = 300 * time.Millisecond

func newQuorum(c *Cluster) (*Quorum, error) {
	pair := filepath.Join(c.Nodes[0].PKI, "etcd", "healthcheck-client")
	certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}, IdleConnTimeout: 5 * time.Second}
	now := time.Now()
	q := &Quorum{cluster: c, client: &http.Client{Timeout: 3 * time.Second, Transport: transport}, ups: 3, since: now, fewest: 3, began: now, served: now}
	for i := range q.members {
		q.members[i].up = true // Observe begins when all are healthy
	}
	return q, nil
}

// watch asks one member.
func (q *Quorum) watch(ctx context.Context, i int) {
	defer q.client.CloseIdleConnections()
	for ctx.Err() == nil {
		begin := time.Now()
		var group sync.WaitGroup
		var alone, together error
		group.Go(func() { alone = q.ask(ctx, i, true) })
		group.Go(func() { together = q.ask(ctx, i, false) })
		group.Wait()
		if ctx.Err() == nil {
			q.note(i, alone == nil || together == nil, together == nil)
		}
		sleep(ctx, askEtcdEvery-time.Since(begin))
	}
}

// ask reads a key that nobody writes: of this member's own data, or linearizably, which takes a leader and a quorum.
func (q *Quorum) ask(ctx context.Context, i int, serializable bool) error {
	body := fmt.Sprintf(`{"key": "cGVyY2g=", "serializable": %t}`, serializable)
	url := "https://" + q.cluster.Nodes[i].IP + ":2379/v3/kv/range"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader([]byte(body)))
	if err != nil {
		return err
	}
	response, err := q.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, said)
	}
	return err
}

func (q *Quorum) note(i int, up, quorum bool) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	now := time.Now()
	m := &q.members[i]
	m.asked++
	m.up = up
	if !up {
		m.down++
	}
	if quorum {
		m.leads++
		q.silence = max(q.silence, now.Sub(q.served))
		q.served = now
	}
	ups := 0
	for _, m := range q.members {
		if m.up {
			ups++
		}
	}
	if quorum { // that proves two, whatever was heard of them last: who was off is asked for up to three seconds
		ups = max(ups, 2)
	}
	if ups != q.ups {
		q.settle(now)
		q.ups, q.since = ups, now
	}
}

// settle enters what was so until now.
func (q *Quorum) settle(now time.Time) {
	if !q.isSo(now) {
		return
	}
	q.fewest = min(q.fewest, q.ups)
	if q.ups < 2 {
		q.noQuorum = append(q.noQuorum, Interval{Kind: "no quorum", From: q.since, To: now})
	}
}

// isSo reports whether what is known lasts. What was so for less than two questions' time was put together from answers of different times.
func (q *Quorum) isSo(now time.Time) bool { return now.Sub(q.since) >= 2*askEtcdEvery }

// Lost are the intervals in which fewer than two members answered.
func (q *Quorum) Lost() []Interval {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	lost := slices.Clone(q.noQuorum)
	if now := time.Now(); q.ups < 2 && q.isSo(now) { // still
		lost = append(lost, Interval{Kind: "no quorum", From: q.since, To: now})
	}
	return lost
}

// Silence is the longest time in which no member gave a quorum's answer: an election, if quorum was not lost.
func (q *Quorum) Silence() time.Duration {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	return max(q.silence, 0)
}

// Fewest is how many members were up at the same time, at the worst.
func (q *Quorum) Fewest() int {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if q.isSo(time.Now()) {
		return min(q.fewest, q.ups)
	}
	return q.fewest
}

func (q *Quorum) String() string {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	var each []string
	for i, m := range q.members {
		each = append(each, fmt.Sprintf("%s up %.1f%%, a quorum through it %.1f%%", Names[i], percent(m.asked-m.down, m.asked), percent(m.leads, m.asked)))
	}
	return fmt.Sprintf("etcd   %d members up at the worst, %d times no quorum, longest without a leader %.1f s (%s)", q.fewest, len(q.noQuorum), q.silence.Seconds(), strings.Join(each, "; "))
}

func percent(part, all int) float64 { return 100 * float64(part) / float64(max(1, all)) }
