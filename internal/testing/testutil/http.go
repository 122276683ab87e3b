package testutil

import "net/http"

// NeverRespond is a handler that hangs until the client gives up. A handler that then returned would send a success, which the
// client may still read while it closes the connection.
func NeverRespond(_ http.ResponseWriter, r *http.Request) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}
