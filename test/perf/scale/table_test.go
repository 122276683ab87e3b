//go:build scale

package scale

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// phase is what happened between two readings.
type phase struct {
	name        string
	from, to    reading
	ideal       time.Duration
	first, last time.Time // when its first slot was acquired, and its last one released
	kinds       map[string]int
	codes       map[int]int
	asked       int
	busiest     int // requests in one second
}

func (p *phase) count(entries []Entry) {
	p.kinds, p.codes = map[string]int{}, map[int]int{}
	seconds := map[int64]int{}
	for i := range entries {
		e := &entries[i]
		if e.agent() == "" || !e.complete() || e.Received.Before(p.from.at) || e.Received.After(p.to.at) {
			continue
		}
		p.asked++
		p.kinds[kind(e)]++
		p.codes[e.Response.Code]++
		seconds[e.Received.Unix()]++
		p.busiest = max(p.busiest, seconds[e.Received.Unix()])
	}
}

var number = regexp.MustCompile(`[0-9a-f]{40}|-?[0-9]+`)

// kind is what requests have in common that ask for the same of different nodes.
func kind(e *Entry) string {
	at, err := url.Parse(e.RequestURI)
	if err != nil {
		return e.RequestURI
	}
	query := at.Query()
	text := e.Verb + " " + e.ObjectRef.Resource
	if selector := query.Get("labelSelector"); selector != "" {
		text += " " + number.ReplaceAllString(selector, "*")
	}
	if at.Query().Has("limit") {
		text += " limit"
	}
	return text
}

func (p *phase) row(nodes int) string {
	wall := p.to.at.Sub(p.from.at)
	took, ideal := "", ""
	if !p.last.IsZero() {
		took, ideal = fmt.Sprintf("%.0f s", p.last.Sub(p.first).Seconds()), fmt.Sprintf("%.0f s", p.ideal.Seconds())
	}
	return fmt.Sprintf("| %-22s | %5.0f s | %6s | %6s | %7d | %5.2f | %4d | %6.1f s (%3.0f%%) | %4d MiB | %6.1f MiB | %6.1f s |", p.name, wall.Seconds(), took, ideal, p.asked,
		float64(p.asked)/float64(nodes)/wall.Minutes(), p.busiest, (p.to.processor - p.from.processor).Seconds(), 100*(p.to.processor-p.from.processor).Seconds()/wall.Seconds(), p.to.memory>>20,
		float64(p.to.audit-p.from.audit)/(1<<20), (p.to.own - p.from.own).Seconds())
}

const header = `| phase                  |    wall | slots  | ideal  | request | /n/min | peak | API server's processor | memory   | audit log  | agents' |
|---|---|---|---|---|---|---|---|---|---|---|`

func (s *site) print(t *testing.T, phases []*phase, entries []Entry) {
	t.Helper()
	var out strings.Builder
	fmt.Fprintln(&out, header)
	for _, p := range phases {
		fmt.Fprintln(&out, p.row(len(s.nodes)))
	}
	for _, p := range phases {
		fmt.Fprintf(&out, "\n%s: %v\n", p.name, p.codes)
		kinds := slices.SortedFunc(maps.Keys(p.kinds), func(a, b string) int { return cmp.Compare(p.kinds[b], p.kinds[a]) })
		for _, k := range kinds {
			fmt.Fprintf(&out, "%8d  %s\n", p.kinds[k], k)
		}
	}
	fmt.Fprint(&out, "\n", s.sizes(t, entries))
	t.Log("\n" + out.String())
}

// sizes asks once more what agents asked, the most often asked first of each kind, to see how large the answers are.
func (s *site) sizes(t *testing.T, entries []Entry) string {
	t.Helper()
	asked := map[string]string{}
	for i := range entries {
		if e := &entries[i]; e.agent() != "" && (e.Verb == "list" || e.Verb == "get") && e.succeeded() {
			asked[kind(e)] = e.RequestURI
		}
	}
	lines := []string{}
	for k, uri := range asked {
		request, err := http.NewRequest(http.MethodGet, s.URL+uri, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := s.Admin.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		n, _ := io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		lines = append(lines, fmt.Sprintf("%9d bytes  %s", n, k))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
