package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/time/rate"

	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// The reasons for which a request is refused.
const (
	BadMethod    = "method"    // not a POST
	TooOften     = "rate"      // more requests than this node answers
	BadSignature = "signature" // it does not prove that it knows the secret
	TooLarge     = "size"      // its body is longer than 25 MiB
	Broken       = "broken"    // its body was incomplete, or too slow
	NoSecret     = "secret"    // this node cannot read its own secret
)

// Reasons are the values that Options.Result gets for them.
var Reasons = []string{BadMethod, TooOften, BadSignature, TooLarge, Broken, NoSecret}

// How many requests are answered, valid or not.
const (
	perSecond = 10
	burst     = 20
)

// handler answers requests. The responses reveal nothing about the node.
type handler struct {
	provider provider
	options  Options
	poll     func()
	rate     *rate.Limiter
	warned   *rate.Limiter // many wrong signatures must not fill the log
}

func newHandler(p provider, o Options, ask func()) *handler {
	return &handler{provider: p, options: o, poll: ask, rate: rate.NewLimiter(perSecond, burst), warned: rate.NewLimiter(rate.Every(time.Minute), 1)}
}

// refusal says why a request is refused. The client only gets the status.
type refusal struct {
	reason string
	status int
	err    error // for the log
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !h.rate.Allow() { // before anything that costs
		w.Header().Set("Retry-After", "1") // another one may pass after 1/perSecond
		h.refuse(w, r, &refusal{TooOften, http.StatusTooManyRequests, errors.New("more requests than this node answers")})
		return
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		h.refuse(w, r, &refusal{BadMethod, http.StatusMethodNotAllowed, errors.New("not a POST")})
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, bodyBytes)
	if refused := h.verify(r); refused != nil {
		h.refuse(w, r, refused)
		return
	}
	result := h.provider.event(r.Header)
	h.options.Result(result)
	status, text := http.StatusAccepted, "ignored: no push"
	switch result {
	case Push:
		h.poll()
		text = "accepted"
	case Ping:
		status, text = http.StatusOK, "pong"
	}
	answer(w, status, text)
}

// verify returns nil if the request proves that it knows the secret. It reads the body only if the header may be right.
func (h *handler) verify(r *http.Request) *refusal {
	key, err := secret(h.options)
	if err != nil {
		return &refusal{NoSecret, http.StatusServiceUnavailable, err}
	}
	if r.ContentLength > bodyBytes {
		return tooLarge()
	}
	if h.provider.token != nil {
		if !same(h.provider.token(r.Header), key) {
			return invalidSignature("the token is missing or wrong")
		}
		return read(io.Discard, r.Body) // else the sender may not see the answer
	}
	claimed, err := hex.DecodeString(h.provider.signature(r.Header))
	if err != nil || len(claimed) != sha256.Size {
		return invalidSignature("the signature is missing or none")
	}
	mac, body := hmac.New(sha256.New, key), io.Reader(r.Body)
	if h.provider.signed != nil {
		body = h.provider.signed(r.Header, body)
	}
	if refused := read(mac, body); refused != nil {
		return refused
	}
	if !hmac.Equal(mac.Sum(nil), claimed) {
		return invalidSignature("the signature is wrong")
	}
	return nil
}

// secret returns the secret. An empty one is an error, since everybody knows it.
func secret(o Options) ([]byte, error) {
	key, err := o.Secret()
	if err != nil {
		return nil, fmt.Errorf("read the secret: %w", err)
	}
	if len(key) == 0 {
		return nil, errors.New("read the secret: secretFile is empty, so anybody would know it; write a secret into it")
	}
	return key, nil
}

func invalidSignature(why string) *refusal {
	return &refusal{BadSignature, http.StatusUnauthorized, errors.New(why + ": compare the provider's secret and webhook.provider with this node's")}
}

func tooLarge() *refusal {
	return &refusal{TooLarge, http.StatusRequestEntityTooLarge, fmt.Errorf("the body is longer than %d bytes", bodyBytes)}
}

// read copies a body of bounded size.
func read(to io.Writer, body io.Reader) *refusal {
	_, err := io.Copy(to, body)
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return tooLarge()
	case err != nil:
		return &refusal{Broken, http.StatusBadRequest, err}
	}
	return nil
}

func (h *handler) refuse(w http.ResponseWriter, r *http.Request, why *refusal) {
	h.options.Result(why.reason)
	if why.reason == BadSignature {
		why.err = secretfile.Refused(why.err, h.options.secretFile)
	}
	level := logrus.DebugLevel
	if (why.reason == BadSignature || why.reason == NoSecret) && h.warned.Allow() {
		level = logrus.WarnLevel
	}
	h.options.Log.WithError(why.err).WithField("from", r.RemoteAddr).Log(level, "a webhook was refused")
	w.Header().Set("Connection", "close") // what is left of its body is not read
	answer(w, why.status, http.StatusText(why.status))
}

func answer(w http.ResponseWriter, status int, text string) {
	// The body may have taken longer than the time for an answer, which the server counts from the header.
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpserver.AnswerWait)) //nolint:errcheck // then the server's own holds
	// Error writes a line of plain text, whatever the status.
	http.Error(w, text, status)
}
