package remote_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// answers is a server that gives one answer to everything.
func answers(code int, header map[string]string, body string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		for name, value := range header {
			w.Header().Set(name, value)
		}
		w.WriteHeader(code)
		_, _ = w.Write([]byte(body))
	})
}

func TestStatusCodes(t *testing.T) {
	plain := map[string]string{"Content-Type": "text/plain; charset=utf-8"}
	for code, says := range map[int][]string{
		401: {"credentials are missing or invalid (401 Unauthorized): check source.auth"},
		403: {"403 Forbidden", "check source.auth"},
		404: {"repository not found (404 Not Found): check source.url", "source.auth"},
		407: {"proxy credentials are missing or invalid"},
		418: {"418 I'm a teapot"},
		429: {"rate limited by the server (429 Too Many Requests)"},
		500: {"server error (500 Internal Server Error)"},
		503: {"server error (503 Service Unavailable)"},
		304: {"redirect that was not followed"},
		599: {"server error (599)"},
	} {
		body := "because\nof \x1b[31mred\u202e" + strings.Repeat("é", 5000)
		if code == 304 {
			body = ""
		}
		url, _ := serve(t, answers(code, plain, body))
		_, err := client(t, url+"/fleet.git").Refs(context.Background(), "")
		errorSays(t, err, says...)
		var status *remote.StatusError
		if !errors.As(err, &status) || status.Code != code || status.RetryAfter != 0 {
			t.Errorf("%d is %#v", code, err)
			continue
		}
		if code == 304 {
			continue
		}
		errorSays(t, err, "server message: because of [31mredé")
		if len(status.Text) > 200 || strings.ContainsAny(err.Error(), "\x1b\n\u202e") {
			t.Errorf("the text has %d bytes: %q", len(status.Text), err)
		}
	}
	url, _ := serve(t, answers(403, map[string]string{"Content-Type": "text/html"}, "<html>because"))
	_, err := client(t, url+"/fleet.git").Refs(context.Background(), "")
	if errorSays(t, err, "403"); strings.Contains(err.Error(), "because") {
		t.Errorf("it shows a web page: %v", err)
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Now().UTC()
	date := func(d time.Duration) string { return now.Add(d).Format(http.TimeFormat) }
	for name, tc := range map[string]struct {
		header map[string]string
		want   time.Duration
	}{
		"seconds":                          {map[string]string{"Retry-After": "30"}, 30 * time.Second},
		"far too many seconds":             {map[string]string{"Retry-After": "4000000000"}, time.Hour},
		"more seconds than a number holds": {map[string]string{"Retry-After": "99999999999999999999"}, 0},
		"less than nothing":                {map[string]string{"Retry-After": "-5"}, 0},
		"no number":                        {map[string]string{"Retry-After": "soon"}, 0},
		"a date":                           {map[string]string{"Retry-After": date(90 * time.Second), "Date": date(0)}, 90 * time.Second},
		"a date of a clock that is ahead":  {map[string]string{"Retry-After": date(49 * time.Hour), "Date": date(49*time.Hour - 20*time.Second)}, 20 * time.Second},
		"a date that is past":              {map[string]string{"Retry-After": date(-time.Hour), "Date": date(0)}, 0},
		"a date next year":                 {map[string]string{"Retry-After": date(365 * 24 * time.Hour), "Date": date(0)}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			for _, code := range []int{429, 503} {
				url, _ := serve(t, answers(code, tc.header, ""))
				_, err := client(t, url+"/fleet.git").Refs(context.Background(), "")
				var status *remote.StatusError
				if !errors.As(err, &status) || status.RetryAfter != tc.want {
					t.Fatalf("it is %#v, want %s", status, tc.want)
				}
				if tc.want == 30*time.Second {
					errorSays(t, err, "retry after 30s")
				}
			}
		})
	}
}

func TestAnAnswerThatForbidsIsNotAskedForTwice(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a.yaml", "one\n")
	good := r.Backend(2)
	for code, want := range map[int]int64{401: 1, 403: 1, 429: 1, 503: 1, 404: 2, 500: 2} {
		bad := false
		url, seen := serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if bad {
				w.WriteHeader(code)
				return
			}
			good.ServeHTTP(w, req)
		}))
		s := client(t, url+"/fleet/.git")
		list(t, s, "refs/heads/")
		before := seen.requests.Load()
		bad = true
		_, err := s.Refs(context.Background(), "refs/heads/")
		var status *remote.StatusError
		if n := seen.requests.Load() - before; n != want || !errors.As(err, &status) || status.Code != code {
			t.Errorf("%d: %d requests, want %d; %v", code, n, want, err)
		}
		bad = false
		list(t, s, "refs/heads/")
		if n := seen.Connections(); n != 1 {
			t.Errorf("%d: the polls made %d connections", code, n)
		}
	}
}
