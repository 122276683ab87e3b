// Package cluster embeds the objects that rollout slots require, so that `perch fleet enroll` installs the same files
// as `kubectl apply -k`.
package cluster

import _ "embed"

// Namespace defines the namespace of the rollout slots.
//
//go:embed namespace.yaml
var Namespace string

// Policy defines the admission policies that restrict each agent to its own Node.
//
//go:embed policy.yaml
var Policy string

// Nodes defines the RBAC rules of the agents.
//
//go:embed nodes.yaml
var Nodes string

// Operators defines the RBAC rules of the operators.
//
//go:embed operators.yaml
var Operators string
