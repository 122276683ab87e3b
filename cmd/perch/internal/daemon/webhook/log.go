package webhook

import (
	"strings"

	"github.com/sirupsen/logrus"
)

// debugLog takes the server's own errors, such as failed handshakes. Any client can cause them.
type debugLog struct{ to logrus.FieldLogger }

func (l debugLog) Write(p []byte) (int, error) {
	l.to.WithField("server", strings.TrimSpace(string(p))).Debug("a connection to the webhook failed")
	return len(p), nil
}
