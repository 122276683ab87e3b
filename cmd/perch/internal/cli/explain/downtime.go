package explain

import (
	"fmt"
	"math"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Downtime says for how long a server answers nobody while its Pod restarts.
type Downtime struct {
	Pod     string `json:"pod"`
	Server  string `json:"server"`  // kube-apiserver or etcd
	Seconds int64  `json:"seconds"` // at most, before it starts again; no setting says how long its start takes

	ShortenedBy string `json:"shortenedBy,omitempty"` // a setting that the new Pod lacks
	ShortenedTo int64  `json:"shortenedTo,omitempty"` // seconds, of each later restart
}

func (d Downtime) String() string {
	who := d.Server
	if who == controlplane.Etcd {
		who += ", and with it each API server that needs it,"
	}
	text := fmt.Sprintf("%s is down for up to %d s, and then until it has started", who, d.Seconds)
	if d.ShortenedBy != "" {
		text += fmt.Sprintf("; once it has %s, for up to %d s", d.ShortenedBy, d.ShortenedTo)
	}
	return text
}

// Downtimes returns those that changes cause. How a Pod ends depends on the old manifest; what would shorten it has to be in the new one.
func Downtimes(changes []manifestdir.Change) []Downtime {
	var all []Downtime
	for _, change := range changes {
		if !restarts(change) {
			continue
		}
		for _, server := range controlplane.Of(change.Old.Pod) {
			ends, is := endings[server.Name]
			if !is {
				continue
			}
			d := Downtime{Pod: change.Pod(), Server: server.Name, Seconds: ends(server, grace(change.Old.Pod))}
			if server.Name == controlplane.Etcd && !change.GoesInPlace() {
				d.Seconds += mirrorPod
			}
			if next, runs := controlplane.Find(change.New.Pod, server.Name); runs {
				if setting, to := shorten(next); to < d.Seconds {
					d.ShortenedBy, d.ShortenedTo = setting, to
				}
			}
			all = append(all, d)
		}
	}
	return all
}

// endings say how many seconds may pass from the moment a server stops answering until the kubelet starts it again.
var endings = map[string]func(server controlplane.Component, grace int64) int64{
	controlplane.APIServer: apiServerEnds,
	controlplane.Etcd:      etcdEnds,
}

// grace is how many seconds the kubelet gives a Pod to end before it kills it, and never less than two (minimumGracePeriodInSeconds in
// pkg/kubelet/kuberuntime).
func grace(pod *corev1.Pod) int64 {
	if seconds := pod.Spec.TerminationGracePeriodSeconds; seconds != nil {
		return max(2, *seconds)
	}
	return 30
}

const watchGrace = "shutdown-watch-termination-grace-period"

// apiServerEnds follows RunWithContext in k8s.io/apiserver/pkg/server: after its delay, in which it serves on, an API server waits for open
// connections as long as a request may take. Watches do not end by themselves, unless one of two flags has it end them.
func apiServerEnds(server controlplane.Component, grace int64) int64 {
	wait, watches := seconds(server, "request-timeout", 60), seconds(server, watchGrace, 0)
	if retry, _ := strconv.ParseBool(server.Get("shutdown-send-retry-after")); retry {
		wait = watches + 2
	} else if watches > 0 {
		wait = watches
	}
	return min(wait, max(0, grace-seconds(server, "shutdown-delay-duration", 0)))
}

// mirrorPod is how many seconds the kubelet waits before it starts an etcd in a new Pod: its API server has to delete the old mirror Pod first. Without
// etcd that takes until the request times out (requestTimeoutUpperBound in k8s.io/apiserver/pkg/endpoints/handlers).
const mirrorPod = 34

// etcdEnds: etcd waits for its clients' streams for 5 s and two elections (ReqTimeout in its server/config).
func etcdEnds(server controlplane.Component, grace int64) int64 {
	election, err := strconv.ParseInt(server.Get("election-timeout"), 10, 32) // milliseconds
	if err != nil {
		election = 1000
	}
	return min(5+2*election/1000, grace)
}

// shorten names a setting that a server lacks, and the seconds that its end takes with it.
func shorten(server controlplane.Component) (setting string, to int64) {
	v := server.Version()
	knows := v != nil && v.AtLeast(version.MajorMinor(1, 27)) // an older API server does not start with a flag that it does not know
	if server.Name == controlplane.APIServer && knows && server.Hidden == "" && server.Get(watchGrace) == "" {
		return "--" + watchGrace + "=2s", 2
	}
	return "", 0
}

// seconds is the value of a flag that takes a duration, rounded up.
func seconds(server controlplane.Component, flag string, unset int64) int64 {
	d, err := time.ParseDuration(server.Get(flag))
	if err != nil {
		return unset
	}
	return int64(math.Ceil(d.Seconds()))
}
