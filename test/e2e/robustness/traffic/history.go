package traffic

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Service is something that clients use.
type Service struct {
	// Machine is empty for the cluster as a whole.
	Machine string
	Kind    ServiceKind
}

// ServiceKind says what a service has to do to count as working.
type ServiceKind string

// These are the kinds of services.
const (
	// Endpoint acknowledges writes at the cluster's address.
	Endpoint ServiceKind = "endpoint"
	// Member answers a linearizable read on its own machine, which takes a quorum.
	Member ServiceKind = "etcd member"
	// APIServer tells other machines that it is ready.
	APIServer ServiceKind = "API server"
	// LocalAPIServer tells its own machine that it is ready.
	LocalAPIServer ServiceKind = "local API server"
)

func (s Service) String() string {
	if s.Machine == "" {
		return "the " + string(s.Kind)
	}
	return "the " + string(s.Kind) + " of " + s.Machine
}

// Stop is a decision of perch that ends an etcd member or an API server.
type Stop struct {
	Service Service
	Time    time.Time
	// IsRollback is true if perch has restored the previous manifest without a new commit.
	IsRollback bool
}

// Verdict is one result of `perch fleet status`.
type Verdict struct {
	// Time is when the command started.
	Time          time.Time
	State, Reason string
}

// History holds what clients and runtimes have seen.
type History struct {
	// Successes holds the times at which each service has worked, in order.
	Successes map[Service][]time.Time
	// Stops is in order, and has only the decisions after which the runtime has ended the container or the machine has rebooted.
	Stops    []Stop
	Verdicts []Verdict
	// Writes lists the acknowledged writes.
	Writes []Write
	// FailedWrites holds the times at which the others have failed, in order.
	FailedWrites []time.Time
}

// FindLastSuccess returns the last time at which a service has worked, up to a given one.
func (h History) FindLastSuccess(service Service, until time.Time) time.Time {
	times := h.Successes[service]
	i, isExact := slices.BinarySearchFunc(times, until, time.Time.Compare)
	switch {
	case isExact:
		return until
	case i == 0:
		return time.Time{}
	}
	return times[i-1]
}

// ListServices returns the services of one kind, ordered by machine.
func (h History) ListServices(kind ServiceKind) []Service {
	services := slices.DeleteFunc(slices.Collect(maps.Keys(h.Successes)), func(s Service) bool { return s.Kind != kind })
	slices.SortFunc(services, func(a, b Service) int { return cmp.Compare(a.Machine, b.Machine) })
	return services
}
