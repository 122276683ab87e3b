package main

import "github.com/spf13/cobra"

// newHelpAPI documents the interfaces for other programs.
func newHelpAPI() *cobra.Command {
	return &cobra.Command{
		Use:   "api",
		Short: "The agent's socket: HTTP and JSON for root on this machine",
		Long: `A running agent answers at a unix socket, /run/perch/perch.sock, or perch.sock in a state.dir that is not the default; socket in the
configuration says otherwise. It is root's alone. Requests and answers are JSON.

  GET  /v1/status             what "perch status -o json" prints
  GET  /v1/status?watch=true  the same as a stream: a line whenever something has changed
  GET  /v1/history            what "perch history -o json" prints
  POST /v1/sync               poll Git now: 202 {"accepted": true}; with ?alone=true without waiting for a rollout slot,
                              with ?putBack=true undoing manual changes, versions of the control plane included
  POST /v1/hold               {"pod": "", "reason": ""}; an empty pod is the whole node
  POST /v1/release            {"pod": ""}
  POST /v1/retry              {"digest": ""}; an empty one is all that was rolled back
  POST /v1/rollback           {"to": "", "reason": "", "overrides": [{"guard": "", "of": ""}]}; an empty "to" is the revision before
  GET  /metrics               for Prometheus
  GET  /healthz               200: the agent answers
  GET  /readyz                200: the last sync succeeded, and the agent works; 503: why not

A POST answers with {"message", "holds", "target", "retried"}: what was done, durably; a retry takes effect with the next sync. With ?wait=true it also has "result" with "outcome",
"commit", "digest", "error", "newest" (the commit that Git names), "health" and "fallback" (why a mirror was followed): what came of the sync that began after the request; sync answers with that alone. The outcomes are
Unchanged, Confirmed, RolledBack, Refused, Held, Degraded, Failed and Interrupted.

An error has {"error": ""}. 400: the request is not valid. 409: it would not have the desired effect. 500: it failed. 503: the agent
stops.`,
		Example: `  curl -s --unix-socket /run/perch/perch.sock http://perch/v1/status

  curl -s --unix-socket /run/perch/perch.sock -d '{"reason": "disk swap"}' http://perch/v1/hold`,
	}
}
