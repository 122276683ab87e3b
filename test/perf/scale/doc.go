// Package scale shows what a fleet of a thousand nodes costs an API server, and that at most maxUnavailable of a group change at once: not by
// what the agents say, but by the API server's own audit log. The agents are sync/fleet's own code, each with an identity of its own
// under the policy of examples/cluster; the kubelet, the files and Git are left out. Its tests need what `make components` builds,
// but neither root nor a kubelet.
package scale
