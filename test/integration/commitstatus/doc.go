// Package commitstatus tests commit statuses and `perch fleet wait` with real agents, a real Gitea and a real API server.
// The agents check no health, so the tests need no kubelet.
package commitstatus
