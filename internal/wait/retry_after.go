package wait

import (
	"net/http"
	"strconv"
	"time"
)

// ParseRetryAfter returns the delay that a response requests, up to limit, or 0 if it requests none. Retry-After is a
// number of seconds or a date (RFC 9110, section 10.2.3). A date is compared with the Date header if there is one,
// because the server's clock may differ from ours.
func ParseRetryAfter(header http.Header, limit time.Duration) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseInt(value, 10, 64); err == nil {
		return time.Duration(min(max(seconds, 0), int64(limit/time.Second))) * time.Second
	}
	retryAt, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(retryAt.Sub(now), 0), limit)
}
