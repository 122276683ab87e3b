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

// These are the reasons for rejecting a request.
const (
	ReasonBadMethod    = "method"    // The method is not POST.
	ReasonRateLimited  = "rate"      // The rate limit was exceeded.
	ReasonBadSignature = "signature" // The signature or token is missing or invalid.
	ReasonTooLarge     = "size"      // The body exceeds 25 MiB.
	ReasonBadBody      = "broken"    // The body was incomplete or timed out.
	ReasonNoSecret     = "secret"    // The agent failed to read the webhook secret.
)

// RejectionReasons lists the values that Options.OnResult receives for rejected requests.
var RejectionReasons = []string{ReasonBadMethod, ReasonRateLimited, ReasonBadSignature, ReasonTooLarge, ReasonBadBody, ReasonNoSecret}

// The rate limit applies to all requests, whether or not they are authenticated.
const (
	maxRequestsPerSecond = 10
	maxRequestBurst      = 20
)

// handler serves webhook requests. Its responses reveal nothing about the node.
type handler struct {
	provider       provider
	options        Options
	requestPoll    func()
	requestLimiter *rate.Limiter
	// warningLimiter keeps repeated authentication failures from flooding the log.
	warningLimiter *rate.Limiter
}

func newHandler(p provider, o Options, requestPoll func()) *handler {
	return &handler{provider: p, options: o, requestPoll: requestPoll, requestLimiter: rate.NewLimiter(maxRequestsPerSecond, maxRequestBurst), warningLimiter: rate.NewLimiter(rate.Every(time.Minute), 1)}
}

// rejection describes why a request was rejected. The client receives only the status code.
type rejection struct {
	reason string
	status int
	// err is logged but never sent to the client.
	err error
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Apply the rate limit before doing any expensive work.
	if !h.requestLimiter.Allow() {
		w.Header().Set("Retry-After", "1") // The limiter admits a new request within a second.
		h.rejectRequest(w, r, &rejection{ReasonRateLimited, http.StatusTooManyRequests, errors.New("rate limit exceeded")})
		return
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		h.rejectRequest(w, r, &rejection{ReasonBadMethod, http.StatusMethodNotAllowed, errors.New("method must be POST")})
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	if rejected := h.authenticate(r); rejected != nil {
		h.rejectRequest(w, r, rejected)
		return
	}
	result := h.provider.classifyEvent(r.Header)
	h.options.OnResult(result)
	status, text := http.StatusAccepted, "ignored: not a push event"
	switch result {
	case ResultPush:
		h.requestPoll()
		text = "accepted"
	case ResultPing:
		status, text = http.StatusOK, "pong"
	}
	writeResponse(w, status, text)
}

// authenticate returns nil if the request has a valid token or signature. It reads the body only after the header
// checks pass.
func (h *handler) authenticate(r *http.Request) *rejection {
	key, err := readSecret(h.options)
	if err != nil {
		return &rejection{ReasonNoSecret, http.StatusServiceUnavailable, err}
	}
	if r.ContentLength > maxBodyBytes {
		return newSizeRejection()
	}
	if h.provider.token != nil {
		if !isEqualConstantTime(h.provider.token(r.Header), key) {
			return newSignatureRejection("missing or invalid token")
		}
		// Drain the body, or the sender may not receive the response.
		return copyBody(io.Discard, r.Body)
	}
	signature, err := hex.DecodeString(h.provider.signature(r.Header))
	if err != nil || len(signature) != sha256.Size {
		return newSignatureRejection("missing or malformed signature")
	}
	mac := hmac.New(sha256.New, key)
	body := io.Reader(r.Body)
	if h.provider.signedPayload != nil {
		body = h.provider.signedPayload(r.Header, body)
	}
	if rejected := copyBody(mac, body); rejected != nil {
		return rejected
	}
	if !hmac.Equal(mac.Sum(nil), signature) {
		return newSignatureRejection("signature mismatch")
	}
	return nil
}

// readSecret returns the webhook secret. An empty secret is an error because any client could authenticate with it.
func readSecret(o Options) ([]byte, error) {
	key, err := o.ReadSecret()
	if err != nil {
		return nil, fmt.Errorf("read secretFile: %w", err)
	}
	if len(key) == 0 {
		return nil, errors.New("read secret: secretFile must not be empty")
	}
	return key, nil
}

func newSignatureRejection(message string) *rejection {
	return &rejection{ReasonBadSignature, http.StatusUnauthorized, errors.New(message + ": check that webhook.provider and the secret match the Git server's settings")}
}

func newSizeRejection() *rejection {
	return &rejection{ReasonTooLarge, http.StatusRequestEntityTooLarge, fmt.Errorf("request body exceeds %d bytes", maxBodyBytes)}
}

// copyBody copies a size-limited request body to dst and converts any error to a rejection.
func copyBody(dst io.Writer, body io.Reader) *rejection {
	_, err := io.Copy(dst, body)
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return newSizeRejection()
	case err != nil:
		return &rejection{ReasonBadBody, http.StatusBadRequest, err}
	}
	return nil
}

func (h *handler) rejectRequest(w http.ResponseWriter, r *http.Request, rejected *rejection) {
	h.options.OnResult(rejected.reason)
	if rejected.reason == ReasonBadSignature {
		rejected.err = secretfile.WithRotationHint(rejected.err, h.options.secretFile)
	}
	level := logrus.DebugLevel
	if (rejected.reason == ReasonBadSignature || rejected.reason == ReasonNoSecret) && h.warningLimiter.Allow() {
		level = logrus.WarnLevel
		rejected.err = secretfile.WithWhitespaceHint(rejected.err, h.options.secretFile)
	}
	h.options.Log.WithError(rejected.err).WithField("from", r.RemoteAddr).Log(level, "rejected webhook request")
	w.Header().Set("Connection", "close") // The rest of the body is not read.
	writeResponse(w, rejected.status, http.StatusText(rejected.status))
}

func writeResponse(w http.ResponseWriter, status int, text string) {
	// The server's write timeout starts when the headers are read and may have expired while reading the body, so reset
	// it.
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpserver.WriteTimeout)) //nolint:errcheck // On failure, the server's deadline applies.
	// http.Error writes a plain-text line and works for any status code.
	http.Error(w, text, status)
}
