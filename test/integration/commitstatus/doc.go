// Package commitstatus tests commit statuses, `perch fleet wait` and merged pull requests with real agents, a real Gitea and
// a real API server. The agents check no health, so the tests need no kubelet.
package commitstatus
