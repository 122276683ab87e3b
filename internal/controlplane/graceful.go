package controlplane

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
)

const (
	shutdownDelayFlag = "shutdown-delay-duration"
	watchGraceFlag    = "shutdown-watch-termination-grace-period"
	retryAfterFlag    = "shutdown-send-retry-after"

	// retryAfterTimeout is how long an API server with retryAfterFlag waits for its connections after it has drained its
	// requests (k8s.io/apiserver/pkg/server/genericapiserver.go, RunWithContext).
	retryAfterTimeout = 2 * time.Second

	// ReleaseLeaseGate makes the controller manager release its Lease when it terminates. It is alpha since 1.36
	// (k8s.io/controller-manager/pkg/features/kube_features.go).
	ReleaseLeaseGate = "ControllerManagerReleaseLeaderElectionLockOnExit"
)

// ShutdownFlag is an API server flag that lets clients move to another node before the server stops.
type ShutdownFlag struct {
	Name  string
	Value string
	// Purpose is a sentence that explains the flag.
	Purpose string
}

func (f ShutdownFlag) String() string { return "--" + f.Name + "=" + f.Value }

// ShutdownFlags holds the recommended flags. docs/upgrade.md has the load balancer timings that match them.
// retryAfterFlag is not among them, because its responses make client-go wait for five seconds
// (k8s.io/apiserver/pkg/server/filters/with_retry_after.go).
var ShutdownFlags = []ShutdownFlag{
	{shutdownDelayFlag, "3s", "Fail /readyz but keep serving, until the load balancer has removed this server."},
	{watchGraceFlag, "2s", "Close watches gradually, instead of holding them until the kubelet kills the server."},
}

// ListShutdownFlags returns the recommended flags for a number of API servers. The only server gets no delay, because clients
// have nowhere to move, and the delay would postpone its successor.
func ListShutdownFlags(servers int) []ShutdownFlag {
	return slices.DeleteFunc(slices.Clone(ShutdownFlags), func(f ShutdownFlag) bool { return servers < 2 && f.Name == shutdownDelayFlag })
}

// ShutdownDelay returns how long an API server keeps serving after it was told to stop. An invalid value counts as none.
func (c Component) ShutdownDelay() time.Duration {
	delay, _ := time.ParseDuration(c.Get(shutdownDelayFlag))
	return delay
}

// SettingProblem is a setting that exposes the restart of a component to clients.
type SettingProblem struct {
	// Pod is the affected Pod, as namespace/name.
	Pod     string
	Message string
	Fix     string
}

// CheckGracefulSettings returns the settings of a node's Pods that are missing for a restart that clients do not notice, or
// that do not fit together. It returns nothing for a single node, whose restart no setting can hide.
func CheckGracefulSettings(pods []*corev1.Pod, topology Topology) []SettingProblem {
	if !topology.IsMultiNode {
		return nil
	}
	var problems []SettingProblem
	add := func(pod *corev1.Pod, problem *SettingProblem) {
		if problem != nil {
			problem.Pod = pod.Namespace + "/" + pod.Name
			problems = append(problems, *problem)
		}
	}
	if pod, server, found := FindAmong(pods, APIServer); found && server.IncompleteReason == "" {
		add(pod, checkShutdownFlags(server))
		add(pod, checkGracePeriod(pod, server))
		add(pod, checkEtcdServers(server, topology))
	}
	if pod, manager, found := FindAmong(pods, ControllerManager); found {
		add(pod, checkReleaseLeaseGate(manager))
	}
	return problems
}

// checkShutdownFlags accepts any explicit value, because the right one depends on the load balancer.
func checkShutdownFlags(server Component) *SettingProblem {
	var missing []string
	for _, flag := range ShutdownFlags {
		if server.Get(flag.Name) == "" {
			missing = append(missing, flag.String())
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return &SettingProblem{
		Message: "requests can fail or stall while the API server shuts down",
		Fix:     "add " + strings.Join(missing, " ") + ", as the component fast-restarts does",
	}
}

func checkGracePeriod(pod *corev1.Pod, server Component) *SettingProblem {
	needed := ShutdownSeconds(server.Get)
	if granted := GracePeriodSeconds(pod); granted <= needed {
		return &SettingProblem{
			Message: fmt.Sprintf("the API server's shutdown flags need %d s, but the kubelet kills it after %d s", needed, granted),
			Fix:     fmt.Sprintf("set spec.terminationGracePeriodSeconds to more than %d, or shorten --%s", needed, shutdownDelayFlag),
		}
	}
	return nil
}

// ShutdownSeconds returns how long an API server's shutdown takes on account of its flags, not counting the requests in
// flight. getFlag returns the value of a flag. An invalid value counts as unset, because the server would not start.
func ShutdownSeconds(getFlag func(name string) string) int64 {
	var seconds float64
	for _, flag := range []string{shutdownDelayFlag, watchGraceFlag} {
		if duration, err := time.ParseDuration(getFlag(flag)); err == nil {
			seconds += duration.Seconds()
		}
	}
	if isSet, err := strconv.ParseBool(getFlag(retryAfterFlag)); err == nil && isSet {
		seconds += retryAfterTimeout.Seconds()
	}
	return int64(math.Ceil(seconds))
}

// GracePeriodSeconds returns how long the kubelet waits for a Pod to terminate before it kills it. The minimum is two
// seconds (minimumGracePeriodInSeconds in pkg/kubelet/kuberuntime).
func GracePeriodSeconds(pod *corev1.Pod) int64 {
	if seconds := pod.Spec.TerminationGracePeriodSeconds; seconds != nil {
		return max(2, *seconds)
	}
	return corev1.DefaultTerminationGracePeriodSeconds
}

func checkEtcdServers(server Component, topology Topology) *SettingProblem {
	listed := topology.CountListedMembers(server)
	if !topology.IsUsedBy(server) || listed >= topology.EtcdMembers {
		return nil
	}
	problem := &SettingProblem{
		Message: fmt.Sprintf("--etcd-servers lists %d of %d etcd members, so the API server cannot use the others while a member restarts", listed, topology.EtcdMembers),
		Fix: "give every member " + ExistingClusterArgument + ", which restarts etcd and keeps a member that has lost its data " +
			"from serving an empty cluster, and list the client URLs of all members",
	}
	if len(topology.EtcdURLs) > 0 {
		problem.Fix += ": --etcd-servers=" + strings.Join(topology.EtcdURLs, ",")
	}
	return problem
}

// CountListedMembers returns how many members an API server's endpoints may refer to. A loopback address or a host name may
// stand for any member, but an IP address that no member has is left over from a removed node.
func (t Topology) CountListedMembers(server Component) int {
	hasOnlyAddresses := len(t.EtcdURLs) > 0 && !slices.ContainsFunc(t.EtcdURLs, func(clientURL string) bool {
		_, isIP := urlAddress(clientURL)
		return !isIP
	})
	count := 0
	for _, endpoint := range server.EtcdServers() {
		_, isIP := urlAddress(endpoint)
		isLeftOver := hasOnlyAddresses && isIP && !IsLoopbackURL(endpoint) && !slices.Contains(t.EtcdURLs, endpoint)
		if !isLeftOver {
			count++
		}
	}
	return count
}

// checkReleaseLeaseGate follows Set and Validate in k8s.io/component-base/compatibility/registry.go.
func checkReleaseLeaseGate(manager Component) *SettingProblem {
	const fix = "remove the gate, or disable the release-lease component"
	value, isSet := manager.kubeValues("feature-gates")[ReleaseLeaseGate]
	if !isSet {
		return nil
	}
	binary := manager.Version()
	if binary != nil && binary.LessThan(version.MajorMinor(1, 36)) {
		return &SettingProblem{Message: fmt.Sprintf("the controller manager %s does not start with the feature gate %s, which requires 1.36", binary, ReleaseLeaseGate), Fix: fix}
	}
	emulated := manager.EmulatedVersion()
	if emulated == nil {
		return nil
	}
	if emulated.LessThan(version.MajorMinor(1, 36)) {
		return &SettingProblem{Message: fmt.Sprintf("the controller manager does not start with the feature gate %s while it emulates %s", ReleaseLeaseGate, emulated), Fix: fix}
	}
	isEnabled, err := strconv.ParseBool(value)
	isOlder := binary == nil || emulated.LessThan(version.MajorMinor(binary.Major(), binary.Minor()))
	if err == nil && isEnabled && isOlder {
		return &SettingProblem{Message: fmt.Sprintf("the alpha feature gate %s is unsupported with --emulated-version=%s", ReleaseLeaseGate, emulated), Fix: fix}
	}
	return nil
}
