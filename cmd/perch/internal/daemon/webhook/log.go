package webhook

import (
	"strings"

	"github.com/sirupsen/logrus"
)

// debugLogWriter logs the HTTP server's internal errors, such as failed handshakes. It uses the debug level because any
// client can cause them.
type debugLogWriter struct{ log logrus.FieldLogger }

func (l debugLogWriter) Write(p []byte) (int, error) {
	l.log.WithField("server", strings.TrimSpace(string(p))).Debug("webhook connection failed")
	return len(p), nil
}
