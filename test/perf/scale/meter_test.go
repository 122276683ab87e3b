//go:build scale

package scale

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// meter measures the API server from outside. One that is killed is measured once a second until then.
type meter struct {
	cluster *apiserver.Cluster
	done    chan struct{}
	ended   sync.WaitGroup

	mutex sync.Mutex
	pid   int
	past  time.Duration // of those before this one
	last  time.Duration
	peak  int64 // bytes, since it was asked for
}

func newMeter(c *apiserver.Cluster) *meter {
	m := &meter{cluster: c, done: make(chan struct{}), pid: c.PID()}
	m.ended.Go(func() {
		for {
			m.look()
			select {
			case <-m.done:
				return
			case <-time.After(time.Second):
			}
		}
	})
	return m
}

func (m *meter) stop() {
	close(m.done)
	m.ended.Wait()
}

// is says that there is another API server.
func (m *meter) is(pid int) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.past, m.last, m.pid = m.past+m.last, 0, pid
}

func (m *meter) look() {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.pid))
	if err != nil {
		return
	}
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	if len(fields) < 22 {
		return
	}
	number := func(i int) int64 { n, _ := strconv.ParseInt(fields[i], 10, 64); return n }
	if used := time.Duration(number(11)+number(12)) * 10 * time.Millisecond; used > m.last { // ticks of 1/100 s
		m.last = used
	}
	m.peak = max(m.peak, number(21)*int64(os.Getpagesize()))
}

// reading is how much of a processor was used up to now, and the most memory since the last reading.
type reading struct {
	at        time.Time
	processor time.Duration
	own       time.Duration // of this process, which is all agents
	memory    int64
	audit     int64
}

func (m *meter) read() reading {
	m.look()
	m.mutex.Lock()
	defer m.mutex.Unlock()
	r := reading{at: time.Now(), processor: m.past + m.last, memory: m.peak}
	m.peak = 0
	if info, err := os.Stat(m.cluster.At("audit.log")); err == nil {
		r.audit = info.Size()
	}
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		r.own = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return r
}

// try asks as an administrator. The API server may be away.
func (s *site) try(method, path string, body any) (int, error) {
	var reader io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return 0, err
		}
		reader = bytes.NewReader(data)
	}
	request, err := http.NewRequest(method, s.URL+path, reader)
	if err != nil {
		return 0, err
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := s.Admin.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}
