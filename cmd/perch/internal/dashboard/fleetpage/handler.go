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
var assets embed.FS

// contentSecurityPolicy forbids resources from other origins, inline scripts, and embedding the page in a frame.
const contentSecurityPolicy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

func newHandler(p *poller) http.Handler {
	files, err := fs.Sub(assets, "page")
	if err != nil {
		// fs.Sub fails only for an invalid path, and the path is a constant.
		panic(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	mux.HandleFunc("/api/v1/fleet", p.serveFleet)
	mux.HandleFunc("/api/v1/answers", p.serveAvailability)
	return restrictToLocalReads(mux)
}

// restrictToLocalReads sets security headers, and rejects requests that are not read-only or use a non-local host name.
func restrictToLocalReads(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentSecurityPolicy)
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		header.Set("Cross-Origin-Opener-Policy", "same-origin")
		header.Set("Cache-Control", "no-store")
		header.Set("X-Content-Type-Options", "nosniff")
		if !isLocalHost(r.Host) {
			httpserver.Reject(w, http.StatusMisdirectedRequest, "the Host header must be localhost or a loopback address such as 127.0.0.1")
			return
		}
		httpserver.ReadOnly(next).ServeHTTP(w, r)
	})
}

// serveFleet responds with the last known report, or with an error if no poll has succeeded yet.
func (p *poller) serveFleet(w http.ResponseWriter, r *http.Request) {
	p.requestPoll()
	wait.SleepOrWake(r.Context(), p.config.firstPollTimeout, p.firstPollDone)
	report, availability := p.snapshot()
	if report == nil {
		message := cmp.Or(availability.Error, "the cluster has not responded yet")
		writeJSON(w, http.StatusServiceUnavailable, encodeJSON(map[string]string{"error": message}))
		return
	}
	writeJSON(w, http.StatusOK, report)
}

// serveAvailability responds with the times at which the cluster was reachable.
func (p *poller) serveAvailability(w http.ResponseWriter, _ *http.Request) {
	p.requestPoll()
	_, availability := p.snapshot()
	writeJSON(w, http.StatusOK, encodeJSON(availability))
}

func encodeJSON(value any) []byte {
	data, _ := json.Marshal(value) //nolint:errchkjson // Callers pass only times and strings, which always encode.
	return data
}

func writeJSON(w http.ResponseWriter, status int, data []byte) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(status)
	w.Write(data) //nolint:errcheck // A write error means that the client has disconnected.
}
