package manual

// neededBlocks lists the sections that tests follow, with the number of code blocks in each language that they read. Many of those
// tests run only at night, so this package checks the list on every change.
var neededBlocks = map[string]map[string]map[string]int{
	"README.md": {
		"Adopt a kubeadm cluster":   {"sh": 3},
		"When something goes wrong": {"console": 2},
	},
	"docs/disaster.md": {
		"Move etcd's data":      {"sh": 1},
		"Quorum is lost":        {"sh": 1},
		"Restore without perch": {"sh": 2},
		"etcd is full":          {"sh": 1},
	},
	"docs/everyday-changes.md": {
		"Add a Secret": {"sh": 1, "diff": 1},
		"Add a flag":   {"sh": 0, "diff": 1},
		"Add a name to the API server's certificate": {"sh": 1},
		"Add an audit policy":                        {"sh": 0, "diff": 1},
		"Add another Pod":                            {"sh": 0, "diff": 1},
		"Add your own check":                         {"diff": 1},
		"Change a flag":                              {"sh": 0, "diff": 1},
		"Change the token issuer":                    {"sh": 1, "diff": 2},
		"Log in with OIDC":                           {"sh": 0, "diff": 2},
		"Change a flag of etcd":                      {"sh": 0, "diff": 1},
		"Give one node other resources":              {"diff": 1},
		"Let Prometheus reach etcd's metrics":        {"sh": 0, "diff": 1},
		"Limit the cipher suites":                    {"sh": 0, "diff": 1},
		"Set a default for Pod Security":             {"sh": 0, "diff": 1},
		"Write the audit log to a file":              {"sh": 0, "diff": 1},
		"Remove a Pod":                               {"diff": 1},
		"Push a change":                              {"sh": 1},
		"Rotate the service account key":             {"sh": 2, "diff": 2},
		"Try a change on one node first":             {"yaml": 1},
	},
	"docs/external-etcd.md": {
		"All machines are lost":   {"sh": 3},
		"Control-plane nodes":     {"sh": 1},
		"Join the hosts as Nodes": {"sh": 1},
		"etcd is a service":       {"sh": 1},
	},
	"docs/fleet-file.md": {
		"Agent settings": {"sh": 1, "yaml": 1},
	},
	"docs/install.md": {
		"apt":                       {"sh": 1},
		"dnf":                       {"sh": 1},
		"Archive":                   {"sh": 1},
		"Check a node":              {"sh": 1},
		"Downgrade perch":           {"sh": 2},
		"Download a release":        {"sh": 1},
		"First start":               {"sh": 1},
		"In one commit":             {"sh": 2},
		"Make the repository":       {"sh": 1},
		"Remove perch":              {"sh": 2},
		"System extension":          {"sh": 1},
		"Try it without any change": {"sh": 4},
	},
	"examples/cluster/README.md": {
		"Enroll with Flux": {"sh": 1},
	},
	"docs/nodes.md": {
		"A node is dead":                  {"sh": 1},
		"Add a node":                      {"sh": 1},
		"Add an endpoint":                 {"sh": 2},
		"Copy files without a root login": {"sh": 1},
		"Join from a clone":               {"sh": 3, "yaml": 1},
		"Join without kubeadm":            {"sh": 3},
		"Remove a node":                   {"sh": 2},
	},
	"docs/operations.md": {
		"Change the agent's configuration": {"sh": 1},
		"Rotate a CA":                      {"sh": 3},
		"Hold a node":                      {"sh": 1},
		"Plain kubeadm":                    {"sh": 1, "yaml": 1},
		"Restart a Pod":                    {"sh": 1},
		"Retry a revision":                 {"sh": 1},
		"Roll back":                        {"sh": 2},
		"See where a node stands":          {"sh": 1},
	},
	"docs/pull-requests.md": {
		"Check a change": {"sh": 1},
		"Signed merges":  {"sh": 1},
	},
	"docs/rollouts.md": {
		"Set up":          {"sh": 1},
		"Steer a rollout": {"sh": 1},
	},
	"docs/runbook.md": {
		"The cluster's address does not answer": {"sh": 3},
	},
	"docs/secrets.md": {
		"Rotate a node's key": {"sh": 1},
		"Encryption at rest":  {"sh": 3},
		"Set up":              {"sh": 1, "yaml": 1},
	},
	"docs/several-clusters.md": {
		"Add a cluster":           {"sh": 2},
		"Change several clusters": {"diff": 1, "sh": 1},
		"Upgrade one cluster":     {"sh": 1},
	},
	"docs/special-cases.md": {
		"Move the only control-plane node": {"sh": 3},
	},
	"docs/workers.md": {
		"Run a Pod on workers": {"sh": 1, "diff": 1},
		"Sample values":        {"sh": 1},
	},
	"docs/upgrade.md": {
		"Upgrade by hand": {"sh": 7},
		"kube-vip":        {"yaml": 1},
	},
}
