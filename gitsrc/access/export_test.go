package access

import "time"

// LookForHosts replaces the known_hosts files of the system.
func (a *Access) LookForHosts(files ...string) { a.defaultKnownHosts = files }

// AskConnections has connections be asked sooner whether they are there. It returns what puts that back.
func AskConnections(after, wait time.Duration) func() {
	a, b := sendPingTimeout, pingTimeout
	sendPingTimeout, pingTimeout = after, wait
	return func() { sendPingTimeout, pingTimeout = a, b }
}
