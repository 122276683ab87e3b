package explain

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

const (
	// watchGraceFlag is the kube-apiserver flag that makes it close watches during shutdown.
	watchGraceFlag = "shutdown-watch-termination-grace-period"

	// mirrorPodDeletionSeconds is how long the kubelet waits before it starts etcd in a new Pod. The API server must
	// first delete the old mirror Pod, and without etcd that request blocks until it times out. See
	// requestTimeoutUpperBound in k8s.io/apiserver/pkg/endpoints/handlers.
	mirrorPodDeletionSeconds = 34
)

// Downtime estimates how long a server is unavailable while its Pod restarts.
type Downtime struct {
	Pod string `json:"pod"`
	// Server is kube-apiserver or etcd.
	Server string `json:"server"`
	// Seconds is the maximum time until the server is started again. It excludes the startup time, which cannot be
	// derived from the manifest.
	Seconds int64 `json:"seconds"`
	// IsInterruptible is true if most of that time is spent waiting for an API server, which the node may be able to kill.
	IsInterruptible bool `json:"shortenedByInterruption,omitempty"`

	// SuggestedFlag is a flag that would reduce the downtime and that the new Pod does not set.
	SuggestedFlag string `json:"shortenedBy,omitempty"`
	// ReducedSeconds is the downtime in seconds of later restarts once that flag is set.
	ReducedSeconds int64 `json:"shortenedTo,omitempty"`
}

func (d Downtime) String() string {
	subject := d.Server
	if subject == controlplane.Etcd {
		subject += " (and every API server that depends on it)"
	}
	text := fmt.Sprintf("%s is down for up to %d s plus its startup time", subject, d.Seconds)
	if d.IsInterruptible {
		text += "; most of that is a wait for the node's API server, which perch skips if it can safely restart that server too"
	}
	if d.SuggestedFlag != "" {
		text += fmt.Sprintf("; %s would reduce later restarts to %d s", d.SuggestedFlag, d.ReducedSeconds)
	}
	return text
}

func (d *Downtime) addDelay(seconds int64) {
	d.Seconds += seconds
	if d.SuggestedFlag != "" {
		d.ReducedSeconds += seconds
	}
}

// EstimateDowntimes returns the downtimes that the changes cause. The estimate is based on the old manifest, which
// determines how the Pod shuts down. The suggested flag is based on the new manifest. It assumes that the node can update
// Pods in place.
func EstimateDowntimes(changes []manifestdir.Change) []Downtime {
	return EstimateNodeDowntimes(changes, nil, 0)
}

// EstimateNodeDowntimes is like EstimateDowntimes, for a node that cannot update the files in inPlaceBlockers in place, and
// that starts a replacement only after a delay.
func EstimateNodeDowntimes(changes []manifestdir.Change, inPlaceBlockers map[string]error, replacementDelay time.Duration) []Downtime {
	var downtimes []Downtime
	for _, change := range changes {
		if !isRestart(change) {
			continue
		}
		for _, server := range controlplane.Detect(change.Old.Pod) {
			estimateShutdown, ok := shutdownEstimators[server.Name]
			if !ok {
				continue
			}
			isInPlace := change.CanUpdateInPlace() && inPlaceBlockers[change.File] == nil
			d := Downtime{Pod: change.Pod(), Server: server.Name, Seconds: estimateShutdown(server, controlplane.GracePeriodSeconds(change.Old.Pod))}
			if server.Name == controlplane.Etcd && !isInPlace {
				d.Seconds += mirrorPodDeletionSeconds
				d.IsInterruptible = true
			}
			if newServer, ok := controlplane.Find(change.New.Pod, server.Name); ok {
				if flag, seconds := suggestShutdownFlag(newServer); seconds < d.Seconds {
					d.SuggestedFlag = flag
					d.ReducedSeconds = seconds
				}
			}
			if !isInPlace {
				d.addDelay(int64(replacementDelay.Seconds()))
			}
			downtimes = append(downtimes, d)
		}
	}
	return downtimes
}

// FindReducibleDowntimes returns the restart downtimes that a setting could reduce.
func FindReducibleDowntimes(set render.Manifests) []Downtime {
	var changes []manifestdir.Change
	for i, m := range set {
		changes = append(changes, manifestdir.Change{Action: manifestdir.Replace, File: m.File, Old: &set[i], New: &set[i]})
	}
	return slices.DeleteFunc(EstimateDowntimes(changes), func(d Downtime) bool { return d.SuggestedFlag == "" })
}

// shutdownEstimators maps a server name to a function that returns the maximum number of seconds between the moment
// the server stops serving and the moment the kubelet starts it again.
var shutdownEstimators = map[string]func(server controlplane.Component, graceSeconds int64) int64{
	controlplane.APIServer: estimateAPIServerShutdown,
	controlplane.Etcd:      estimateEtcdShutdown,
}

// estimateAPIServerShutdown mirrors RunWithContext in k8s.io/apiserver/pkg/server. The API server keeps serving during
// its shutdown delay, and then waits up to the request timeout for open connections. Watches stay open unless one of
// two flags makes the server close them.
func estimateAPIServerShutdown(server controlplane.Component, graceSeconds int64) int64 {
	drainSeconds := parseFlagSeconds(server, "request-timeout", 60)
	watchSeconds := parseFlagSeconds(server, watchGraceFlag, 0)
	if sendsRetryAfter, _ := strconv.ParseBool(server.Get("shutdown-send-retry-after")); sendsRetryAfter {
		drainSeconds = watchSeconds + 2
	} else if watchSeconds > 0 {
		drainSeconds = watchSeconds
	}
	delaySeconds := parseFlagSeconds(server, "shutdown-delay-duration", 0)
	return min(drainSeconds, max(0, graceSeconds-delaySeconds))
}

// estimateEtcdShutdown returns how long etcd waits for client streams: five seconds plus two election timeouts. See
// ReqTimeout in etcd's server/config.
func estimateEtcdShutdown(server controlplane.Component, graceSeconds int64) int64 {
	electionMillis, err := strconv.ParseInt(server.Get("election-timeout"), 10, 32)
	if err != nil {
		electionMillis = 1000
	}
	return min(5+2*electionMillis/1000, graceSeconds)
}

// suggestShutdownFlag returns an unset flag that would speed up the server's shutdown, and the resulting shutdown
// time. The flag is empty if there is nothing to suggest.
func suggestShutdownFlag(server controlplane.Component) (flag string, seconds int64) {
	if server.Name != controlplane.APIServer {
		return "", 0
	}
	// Older API servers do not support the flag and would fail to start with it.
	v := server.Version()
	isSupported := v != nil && v.AtLeast(version.MajorMinor(1, 27))
	isUnset := server.IncompleteReason == "" && server.Get(watchGraceFlag) == ""
	if isSupported && isUnset {
		return "--" + watchGraceFlag + "=2s", 2
	}
	return "", 0
}

// parseFlagSeconds returns the value of a duration flag in seconds, rounded up. It returns defaultSeconds if the flag
// is unset or invalid.
func parseFlagSeconds(server controlplane.Component, flag string, defaultSeconds int64) int64 {
	d, err := time.ParseDuration(server.Get(flag))
	if err != nil {
		return defaultSeconds
	}
	return int64(math.Ceil(d.Seconds()))
}
