package access_test

import (
	"encoding/base64"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/access"
)

// A password that looks different wherever it is put.
const difficult = `hunter2/ü"<&+ %\d`

// echo refuses everybody, and repeats what it was sent in every way that servers do.
func echo(w http.ResponseWriter, req *http.Request) {
	header := req.Header.Get("Authorization")
	w.WriteHeader(http.StatusForbidden)
	fmt.Fprintf(w, "%s\n%q\n", header, header)
	_, secret, basic := req.BasicAuth()
	if !basic {
		_, secret, _ = strings.Cut(header, " ")
	}
	fmt.Fprintf(w, "%s\n%q\n%s\n%s\n%s\n%s\n%s\n", secret, secret, url.PathEscape(secret), url.QueryEscape(secret), html.EscapeString(secret),
		base64.StdEncoding.EncodeToString([]byte(secret)), base64.URLEncoding.EncodeToString([]byte(secret)))
	fmt.Fprintf(w, "https://%s@%s/\n", url.UserPassword("ada", secret), req.Host)
}

func TestRedactHidesWhatAServerRepeats(t *testing.T) {
	ca := newAuthority(t)
	s := ca.serve(t, http.HandlerFunc(echo))
	secret := file(t, difficult)
	for name, c := range map[string]access.Config{
		"a password":     {Username: "ada", PasswordFile: secret},
		"a token":        {TokenFile: secret},
		"a bearer token": {BearerTokenFile: secret},
	} {
		t.Run(name, func(t *testing.T) {
			c.CAFile = file(t, ca.pem)
			a := reach(t, c, s.URL)
			_, body, err := ask(t, a, s.repository())
			check(t, err)
			if !strings.Contains(body, difficult) || !strings.Contains(body, "hunter2") {
				t.Fatal("the server does not repeat the password, and proves nothing")
			}
			hidden := a.Redact(body)
			shows(t, hidden, `\d`, "%5Cd", "&lt;", "<&") // its end
			shows(t, hidden, "hunter", "aHVudGVy", base64.StdEncoding.EncodeToString([]byte("ada:hunter2"))[:12])
			if !strings.Contains(hidden, "xxxxx") || !strings.Contains(hidden, "https://ada:xxxxx@127.0.0.1") {
				t.Errorf("it hides too much or too little: %q", hidden)
			}
			// A text may have been cut in the middle.
			for n := range len(body) {
				shows(t, a.Redact(body[:n]), "hunter2/", "aHVudGVyMi/", "hunter2%2F%")
			}
		})
	}
}

func TestRedactHidesASecretThatWasReplaced(t *testing.T) {
	ca := newAuthority(t)
	s := ca.serve(t, http.NotFoundHandler())
	token := file(t, "first-token")
	a := reach(t, access.Config{TokenFile: token, CAFile: file(t, ca.pem)}, s.URL)
	if got := a.Redact("first-token"); got != "first-token" {
		t.Errorf("it knows a secret that it has not read: %q", got)
	}
	refuses(t, a, s.repository(), http.StatusNotFound)
	for i := range 10 {
		write(t, token, fmt.Sprintf("%d-th-token", i))
		refuses(t, a, s.repository(), http.StatusNotFound)
	}
	if got := a.Redact("first-token, 9-th-token, and a token"); got != "xxxxx, xxxxx, and a token" {
		t.Errorf("it shows %q", got)
	}
	// What was used a moment ago is never forgotten, however long ago it was read first.
	for i := range 40 {
		for _, text := range []string{"the-one-in-use", fmt.Sprintf("%d-th-other", i)} {
			write(t, token, text)
			refuses(t, a, s.repository(), http.StatusNotFound)
		}
		if got := a.Redact("the-one-in-use"); got != "xxxxx" {
			t.Fatalf("after %d others it shows %q", i, got)
		}
	}
}

func TestRedactHidesTheProxysPassword(t *testing.T) {
	noProxy(t)
	a := access.New(access.Config{}, "https", "git.example.com", 0)
	t.Setenv("HTTPS_PROXY", "http://node:open%2fsesame@proxy.example.com:3128")
	t.Setenv("http_proxy", "node:swordfish@proxy.example.com:3128")
	header := "Basic " + base64.StdEncoding.EncodeToString([]byte("node:open/sesame"))
	got := a.Redact("http://node:open%2fsesame@proxy, open/sesame, open%2Fsesame, swordfish, " + header)
	shows(t, got, "sesame", "swordfish", header)
	if want := "http://node:xxxxx@proxy, xxxxx, xxxxx, xxxxx, Basic xxxxx"; strings.TrimRight(got, "=") != want {
		t.Errorf("it shows %q, want %q", got, want)
	}
}

func TestRedactHidesTheTokensOfAnApp(t *testing.T) {
	ca := newAuthority(t)
	h := newHub(t, ca, &rsaKey().PublicKey)
	a := installed(t, ca, h, file(t, pkcs1(rsaKey())))
	answers(t, a, h.repository())
	if got := a.Redact("the token " + h.tokens[0]); got != "the token xxxxx" {
		t.Errorf("it shows %q", got)
	}
	var proof string
	for _, req := range h.seen() {
		if p, found := strings.CutPrefix(req.Header.Get("Authorization"), "Bearer "); found {
			proof = p
		}
	}
	if got := a.Redact("the proof " + proof); proof == "" || got != "the proof xxxxx" {
		t.Errorf("it shows %q", got)
	}
}

func TestNoErrorShowsASecret(t *testing.T) {
	noProxy(t)
	ca := newAuthority(t)
	const password = "hunter2"
	secret := file(t, password)
	trusted := file(t, ca.pem)
	gone := ca.serve(t, git(t))
	gone.Close()
	ends := ca.serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	says := ca.serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, "http://other.example.com/?"+req.Header.Get("Authorization"), http.StatusFound)
	}))
	for where, s := range map[string]*server{"a server that is gone": gone, "one that hangs up": ends, "one that repeats it in a redirect": says} {
		for how, c := range map[string]access.Config{
			"password": {Username: "ada", PasswordFile: secret}, "token": {TokenFile: secret}, "bearer": {BearerTokenFile: secret},
		} {
			for _, c.CAFile = range []string{trusted, ""} {
				a := reach(t, c, s.URL)
				_, _, err := ask(t, a, s.repository())
				if err == nil {
					t.Fatalf("%s, %s: there is no error", where, how)
				}
				shows(t, a.Redact(err.Error()), password, "aHVudGVyMg", base64.StdEncoding.EncodeToString([]byte("ada:hunter2")))
				if s != says {
					shows(t, err.Error(), password, "aHVudGVyMg", base64.StdEncoding.EncodeToString([]byte("ada:hunter2")))
				}
			}
		}
	}
	// An API that repeats what it cannot verify.
	h := newHub(t, ca, &rsaKey().PublicKey)
	h.answer = func(w http.ResponseWriter, req *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"message": %q}`, req.Header.Get("Authorization"))
	}
	_, _, err := ask(t, installed(t, ca, h, file(t, pkcs1(rsaKey()))), h.repository())
	errorSays(t, err, "returned status 401", "server message: Bearer xxxxx")
	for _, part := range strings.Split(strings.TrimPrefix(h.seen()[0].Header.Get("Authorization"), "Bearer "), ".") {
		shows(t, err.Error(), part)
	}
}
