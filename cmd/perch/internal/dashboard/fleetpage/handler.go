package fleetpage

import (
	"cmp"
	"embed"
	"encoding/json"
	"io/fs"
	"net/http"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/wait"
)

//go:embed page
var embedded embed.FS

// policy allows nothing from other hosts, no inline scripts, and no page around this one.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

func newHandler(l *poller) http.Handler {
	files, err := fs.Sub(embedded, "page")
	if err != nil {
		panic(err) // the name is written above
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	mux.HandleFunc("/api/v1/fleet", l.serveFleet)
	mux.HandleFunc("/api/v1/answers", l.serveAnswers)
	return onlyLocalReads(mux)
}

// onlyLocalReads refuses requests that do not just read, or that use a foreign host name.
func onlyLocalReads(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", policy)
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		header.Set("Cross-Origin-Opener-Policy", "same-origin")
		header.Set("Cache-Control", "no-store")
		header.Set("X-Content-Type-Options", "nosniff")
		if !isLocalHost(r.Host) {
			httpserver.Refuse(w, http.StatusMisdirectedRequest, "this is answered on this machine alone, as localhost or 127.0.0.1")
			return
		}
		httpserver.ReadOnly(next).ServeHTTP(w, r)
	})
}

// serveFleet sends the last known state. Before the first one it responds with the error.
func (l *poller) serveFleet(w http.ResponseWriter, r *http.Request) {
	l.requestPoll()
	wait.Until(r.Context(), l.intervals.firstWait, l.first)
	report, answers := l.last()
	if report == nil {
		answer(w, http.StatusServiceUnavailable, encode(map[string]string{"error": cmp.Or(answers.Error, "the cluster has not answered yet")}))
		return
	}
	answer(w, http.StatusOK, report)
}

func (l *poller) serveAnswers(w http.ResponseWriter, _ *http.Request) {
	l.requestPoll()
	_, answers := l.last()
	answer(w, http.StatusOK, encode(answers))
}

func encode(value any) []byte {
	data, _ := json.Marshal(value) // only times and strings, which never fail
	return data
}

func answer(w http.ResponseWriter, status int, data []byte) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(status)
	w.Write(data) //nolint:errcheck // the client has hung up
}
