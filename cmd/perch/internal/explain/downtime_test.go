package explain

import (
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// manifest has one container, of this image and with these flags. Of the Pod it has the grace period, unless that is empty.
func manifest(t *testing.T, image, grace, command string) *render.Manifest {
	t.Helper()
	if grace != "" {
		grace = "terminationGracePeriodSeconds: " + grace + ", "
	}
	m, err := render.Parse("p.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: p, namespace: kube-system}\n"+
		"spec: {"+grace+"containers: [{name: c, image: 'registry.k8s.io/"+image+"', command: ["+command+"]}]}"))
	if err != nil {
		t.Fatal(err)
	}
	return &m
}

func TestForHowLongAServerIsDown(t *testing.T) {
	const api, watches = "kube-apiserver:v1.37.2", "--shutdown-watch-termination-grace-period"
	for name, tt := range map[string]struct {
		image, grace, command string
		want                  int64
		advised               bool
	}{
		"an API server waits for watches until it is killed":          {api, "", "kube-apiserver", 30, true},
		"it is given more time than a request":                        {api, "135", "kube-apiserver", 60, true},
		"it ends its watches":                                         {api, "", "kube-apiserver, " + watches + "=5s", 5, false},
		"somebody has decided that it does not":                       {api, "", "kube-apiserver, " + watches + "=0s", 30, false},
		"its requests are short":                                      {api, "", "kube-apiserver, --request-timeout=1500ms", 2, false},
		"it serves on for a while":                                    {api, "", "kube-apiserver, --shutdown-delay-duration=20s", 10, true},
		"it serves on until it is killed":                             {api, "", "kube-apiserver, --shutdown-delay-duration=1m", 0, false},
		"it closes what is open once requests are answered":           {api, "", "kube-apiserver, --shutdown-send-retry-after=true", 2, false},
		"it does both":                                                {api, "", "kube-apiserver, --shutdown-send-retry-after=true, " + watches + "=3s", 5, false},
		"an older one does not know the flag, and would not start":    {"kube-apiserver:v1.26.15", "", "kube-apiserver", 30, false},
		"the first one that knows it":                                 {"kube-apiserver:v1.27.0", "", "kube-apiserver", 30, true},
		"one of an unknown version may be older":                      {"kube-apiserver:latest", "", "kube-apiserver", 30, false},
		"a script may set the flag":                                   {api, "", "/start.sh", 30, false},
		"etcd waits for streams, and the kubelet for the API server":  {"etcd:3.7.3-0", "", "etcd", 41, false},
		"it waits longer if elections take longer":                    {"etcd:3.7.3-0", "", "etcd, --election-timeout=5000", 49, false},
		"it is killed before, but never within less than two seconds": {"etcd:3.7.3-0", "1", "etcd", 36, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := manifest(t, tt.image, tt.grace, tt.command)
			got := EstimateDowntimes([]manifestdir.Change{{Action: manifestdir.Replace, Old: m, New: m}})
			if len(got) != 1 || got[0].Seconds != tt.want || (got[0].SuggestedFlag != "") != tt.advised {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestTheOldPodSaysHowLongAndTheNewOneWhatIsMissing(t *testing.T) {
	slow, fast := manifest(t, "kube-apiserver:v1.37.2", "", "kube-apiserver"), manifest(t, "kube-apiserver:v1.37.2", "", "kube-apiserver, --shutdown-watch-termination-grace-period=2s")
	etcd := func(tag, flags string) *render.Manifest { return manifest(t, "etcd:"+tag, "", "etcd"+flags) }
	const etcdIsDown = "etcd (and every API server that depends on it) is down for up to "
	for name, tt := range map[string]struct {
		change manifestdir.Change
		want   string
	}{
		"the kubelet updates an etcd in place": {manifestdir.Change{Action: manifestdir.Replace, Old: etcd("3.6.16-0", ""), New: etcd("3.7.3-0", "")}, etcdIsDown + "7 s plus its startup time"},
		"and no etcd with another flag":        {manifestdir.Change{Action: manifestdir.Replace, Old: etcd("3.6.16-0", ""), New: etcd("3.7.3-0", ", --name=x")}, etcdIsDown + "41 s plus its startup time; most of that is a wait for the node's API server, which perch skips if it can safely restart that server too"},
		"the flag comes":                       {manifestdir.Change{Action: manifestdir.Replace, Old: slow, New: fast}, "kube-apiserver is down for up to 30 s plus its startup time"},
		"it never comes":                       {manifestdir.Change{Action: manifestdir.Replace, Old: slow, New: slow}, "kube-apiserver is down for up to 30 s plus its startup time; --shutdown-watch-termination-grace-period=2s would reduce later restarts to 2 s"},
		"the flag goes":                        {manifestdir.Change{Action: manifestdir.Replace, Old: fast, New: slow}, "kube-apiserver is down for up to 2 s plus its startup time"},
		"it makes way":                         {manifestdir.Change{Action: manifestdir.Remove, Old: fast, New: fast}, "kube-apiserver is down for up to 2 s plus its startup time"},
		"it comes back then":                   {manifestdir.Change{Action: manifestdir.Add, Old: fast, New: fast}, ""},
		"it is new":                            {manifestdir.Change{Action: manifestdir.Add, New: slow}, ""},
		"it goes for good":                     {manifestdir.Change{Action: manifestdir.Remove, Old: slow}, ""},
		"nobody talks to it":                   {manifestdir.Change{Action: manifestdir.Replace, Old: manifest(t, "kube-scheduler:v1.37.2", "", "kube-scheduler"), New: slow}, ""},
		"the file is no Pod":                   {manifestdir.Change{Action: manifestdir.Replace, New: slow}, ""},
		"another one runs then":                {manifestdir.Change{Action: manifestdir.Replace, Old: slow, New: manifest(t, "web:1", "", "web")}, "kube-apiserver is down for up to 30 s plus its startup time"},
	} {
		t.Run(name, func(t *testing.T) {
			text := ""
			for _, d := range EstimateDowntimes([]manifestdir.Change{tt.change}) {
				text += d.String()
			}
			if text != tt.want {
				t.Errorf("got  %s\nwant %s", text, tt.want)
			}
		})
	}
}
