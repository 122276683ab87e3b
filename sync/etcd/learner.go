package etcd

import "fmt"

// LearnerError means that the queried member is a learner. A learner reports its own status, but rejects the request for
// the member list (isRPCSupportedForLearner in server/etcdserver/api/v3rpc/util.go).
type LearnerError struct {
	Endpoint string
	// ID is the ID of the member in hexadecimal.
	ID string
}

func (e *LearnerError) Error() string { return e.Problem() + "; " + AdviseOnLearner(e.ID) }

// Problem returns the error without the advice.
func (e *LearnerError) Problem() string {
	return fmt.Sprintf("the member at %s is still a learner, which neither votes nor serves API servers", e.Endpoint)
}

// AdviseOnLearner returns the way to promote a learner, which cannot promote itself.
func AdviseOnLearner(id string) string {
	return fmt.Sprintf("unless `kubeadm join` is about to promote it, run `etcdctl member promote %s` against a voting member", id)
}
