package main

import "github.com/spf13/cobra"

// newAPIHelpTopic returns the help topic that documents the agent's socket API.
func newAPIHelpTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "api",
		Short: "HTTP API on the agent's Unix socket",
		Long: `The agent serves an HTTP API on a Unix socket that only root can access. The
socket is /run/perch/perch.sock, or perch.sock in state.dir if state.dir is not
the default. Set "socket" in the agent configuration to use another path.
Request and response bodies are JSON.

  GET  /v1/status             Same as "perch status -o json".
  GET  /v1/status?watch=true  Stream the status, one line per update.
  GET  /v1/history            Same as "perch history -o json".
  POST /v1/sync               Poll Git now. Returns 202 {"accepted": true}.
                              ?alone=true does not wait for a rollout slot.
                              ?putBack=true repairs all drift, including
                              changes to control plane versions.
  POST /v1/hold               {"pod": "", "reason": ""}
                              An empty pod holds the whole node.
  POST /v1/release            {"pod": ""}
  POST /v1/retry              {"digest": ""}
                              An empty digest retries all rolled-back revisions.
  POST /v1/restart            {"pod": "", "reason": "", "alone": false}
                              An empty pod restarts all Pods.
  POST /v1/cancel-restart     Withdraw a restart request that is waiting or has expired.
  POST /v1/rollback           {"to": "", "reason": "",
                               "overrides": [{"guard": "", "of": ""}]}
                              An empty "to" selects the previous revision.
  GET  /metrics               Prometheus metrics.
  GET  /healthz               200 if the agent is responding.
  GET  /readyz                200 if the agent is working and the last sync
                              succeeded, otherwise 503 with the reasons.

A POST returns {"message", "holds", "target", "retried"} once the request has been
persisted. A retry takes effect on the next sync. With ?wait=true, the response
also contains "result", which describes the first sync that started after the
request; /v1/sync returns only the result. A result has these fields:

  outcome   Unchanged, Confirmed, RolledBack, Refused, Held, Degraded, Failed
            or Interrupted
  commit    the commit of the confirmed revision
  digest    the digest of the confirmed revision
  error     why the sync did not succeed
  waits     what delays the revision, such as hold, window or barrier
  newest    the latest commit in Git
  health    the health of the node
  fallback  why a mirror was used

Errors are returned as {"error": ""} with one of these status codes:

  400  The request is invalid.
  409  The request would not have the intended effect.
  500  The request failed.
  503  The agent is shutting down.`,
		Example: `  curl -s --unix-socket /run/perch/perch.sock http://perch/v1/status

  curl -s --unix-socket /run/perch/perch.sock -d '{"reason": "disk swap"}' http://perch/v1/hold`,
	}
}
