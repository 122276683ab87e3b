package guard

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

// plane is a control plane at one version each; an empty one leaves the component out.
func plane(api, manager, sched string) string {
	var words []string
	for _, c := range []struct{ name, version string }{{"kube-apiserver", api}, {"kube-controller-manager", manager}, {"kube-scheduler", sched}} {
		if c.version != "" {
			words = append(words, fmt.Sprintf("%s=registry.k8s.io/%s:v%s", c.name, c.name, c.version))
		}
	}
	return strings.Join(words, " ")
}

func TestAnAPIServerMovesOneMinorAtATime(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want string }{
		"the same":                 {"v1.37.2", "v1.37.2", ""},
		"a patch up":               {"v1.37.2", "v1.37.9", ""},
		"a patch down":             {"v1.37.2", "v1.37.0", ""},
		"a minor up":               {"v1.37.2", "v1.38.0", ""},
		"a minor down":             {"v1.37.2", "v1.36.5", ""},
		"two minors up":            {"v1.36.5", "v1.38.0", "kube-system/kube-apiserver 1.36.5 -> 1.38.0"},
		"two minors down":          {"v1.38.0", "v1.36.5", "kube-system/kube-apiserver 1.38.0 -> 1.36.5"},
		"a major up":               {"v1.37.2", "v2.37.2", "kube-system/kube-apiserver 1.37.2 -> 2.37.2"},
		"a prerelease of the next": {"v1.37.2", "v1.38.0-alpha.1", ""},
		"a prerelease too far":     {"v1.36.2", "v1.38.0-alpha.1", "kube-system/kube-apiserver 1.36.2 -> 1.38.0"},
		"a build behind it":        {"v1.36.2_vendor.1", "v1.38.0_vendor.7", "kube-system/kube-apiserver 1.36.2 -> 1.38.0"},
		"a digest behind the tag":  {"v1.36.2@sha256:ab", "v1.38.0@sha256:cd", "kube-system/kube-apiserver 1.36.2 -> 1.38.0"},
		"to a tag without version": {"v1.36.2", "latest", ""},
		"from one":                 {"latest", "v1.36.2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			const image = "kube-apiserver=registry.local:5000/kube-apiserver:"
			objects(t, Change{Before: node(t, image+tt.before), After: node(t, image+tt.after)}, nodeselect.VersionSkew, nonEmpty(tt.want)...)
		})
	}
}

func TestAnAPIServerUnderAnotherNameIsTheSameOne(t *testing.T) {
	before, after := node(t, "kube-apiserver=a:1.36.2"), node(t, "api(kube-apiserver)=a:1.38.0")
	objects(t, Change{Before: before, After: after}, nodeselect.VersionSkew, "kube-system/kube-apiserver 1.36.2 -> kube-system/api 1.38.0")
}

func TestClientsAreNotNewerAndAtMostOneMinorOlder(t *testing.T) {
	for _, component := range []string{controllerManager, scheduler, cloudControllerManager} {
		for name, tt := range map[string]struct {
			client  string
			refused bool
		}{
			"the same":                 {"v1.37.2", false},
			"a newer patch":            {"v1.37.9", false},
			"an older patch":           {"v1.37.0", false},
			"a minor older":            {"v1.36.9", false},
			"two minors older":         {"v1.35.9", true},
			"a minor newer":            {"v1.38.0", true},
			"a prerelease of the next": {"v1.38.0-rc.0", true},
			"another numbering":        {"v0.37.2", false},
			"no version":               {"latest", false},
			"a digest alone":           {"", false},
		} {
			t.Run(component+"/"+name, func(t *testing.T) {
				image := "=r:5000/x/" + component + ":" + tt.client
				if tt.client == "" {
					image = "=r:5000/x/" + component + "@sha256:ab"
				}
				var want []string
				if tt.refused {
					version, _, _ := strings.Cut(strings.TrimPrefix(tt.client, "v"), "-")
					want = []string{"kube-system/" + component + " " + version + " with kube-system/kube-apiserver 1.37.2"}
				}
				objects(t, Change{After: node(t, "kube-apiserver=a:v1.37.2 "+component+image)}, nodeselect.VersionSkew, want...)
			})
		}
	}
}

func TestTheKubeletIsNotNewerAndAtMostThreeMinorsOlder(t *testing.T) {
	for kubelet, want := range map[string]string{
		"v1.37.9":       "",
		"v1.36.0":       "",
		"v1.34.0":       "",
		"v1.33.9":       "kubelet 1.33 with kube-system/kube-apiserver 1.37.2",
		"v1.38.0":       "kubelet 1.38 with kube-system/kube-apiserver 1.37.2",
		"v1.38.0-rc.1":  "kubelet 1.38 with kube-system/kube-apiserver 1.37.2",
		"v1.38.4+k3s1":  "kubelet 1.38 with kube-system/kube-apiserver 1.37.2",
		"":              "",
		"not a version": "",
	} {
		t.Run("kubelet "+kubelet, func(t *testing.T) {
			objects(t, Change{After: node(t, plane("1.37.2", "", "")), KubeletVersion: kubelet}, nodeselect.VersionSkew, nonEmpty(want)...)
			objects(t, Change{After: node(t, plane("", "1.20.2", "")), KubeletVersion: kubelet}, nodeselect.VersionSkew)
		})
	}
}

func TestTheWayThereIsJudgedToo(t *testing.T) {
	const manager, sched, api = "kube-system/kube-controller-manager ", "kube-system/kube-scheduler ", " with kube-system/kube-apiserver "
	for name, tt := range map[string]struct{ before, after, want string }{
		"an upgrade in one commit":                        {plane("1.37.2", "1.37.2", "1.37.2"), plane("1.38.0", "1.38.0", "1.38.0"), ""},
		"a downgrade in one commit":                       {plane("1.38.0", "1.38.0", "1.38.0"), plane("1.37.2", "1.37.2", "1.37.2"), manager + "1.38.0" + api + "1.37.2\n" + sched + "1.38.0" + api + "1.37.2"},
		"a downgrade's first commit":                      {plane("1.38.0", "1.38.0", "1.38.0"), plane("1.38.0", "1.37.2", "1.37.2"), ""},
		"a downgrade's second commit":                     {plane("1.38.0", "1.37.2", "1.37.2"), plane("1.37.2", "1.37.2", "1.37.2"), ""},
		"a downgrade by a patch":                          {plane("1.38.1", "1.38.1", "1.38.1"), plane("1.38.0", "1.38.0", "1.38.0"), ""},
		"an upgrade with a scheduler that lags":           {plane("1.37.2", "1.37.2", "1.36.2"), plane("1.38.0", "1.38.0", "1.38.0"), sched + "1.36.2" + api + "1.38.0"},
		"an upgrade of the API server alone":              {plane("1.37.2", "1.37.2", "1.37.2"), plane("1.38.0", "1.37.2", "1.37.2"), ""},
		"a downgrade of the API server alone":             {plane("1.38.0", "1.38.0", ""), plane("1.37.2", "1.38.0", ""), manager + "1.38.0" + api + "1.37.2"},
		"an upgrade with the scheduler's turn first":      {"kube-apiserver=a:1.37.2 kube-scheduler=s:1.37.2", "kube-apiserver=a:1.38.0 kube-scheduler@5=s:1.38.0", sched + "1.38.0" + api + "1.37.2"},
		"a downgrade with the scheduler's turn first":     {"kube-apiserver=a:1.38.0 kube-scheduler=s:1.38.0", "kube-apiserver=a:1.37.2 kube-scheduler@5=s:1.37.2", ""},
		"turns in one wave go by the file's name":         {"kube-apiserver=a:1.38.0 kube-scheduler=s:1.38.0", "kube-apiserver@7=a:1.37.2 kube-scheduler@7=s:1.37.2", sched + "1.38.0" + api + "1.37.2"},
		"the clients that are removed go last":            {plane("1.38.0", "1.38.0", "") + " old(kube-controller-manager)=c:1.37.2", plane("1.37.2", "", "") + " old(kube-controller-manager)=c:1.37.2", manager + "1.38.0" + api + "1.37.2"},
		"an upgrade under other names":                    {plane("1.37.2", "1.37.2", ""), "api(kube-apiserver)=a:1.38.0 man(kube-controller-manager)=c:1.38.0", ""},
		"a downgrade under other names":                   {plane("1.38.0", "1.38.0", ""), "api(kube-apiserver)=a:1.37.2 man(kube-controller-manager)=c:1.37.2", manager + "1.38.0 with kube-system/api 1.37.2"},
		"a node that had no API server":                   {plane("", "1.38.0", ""), plane("1.37.2", "1.37.2", ""), ""},
		"a manager that an API server takes the place of": {plane("", "1.38.0", ""), plane("1.37.2", "", ""), ""},
		"a node that had no scheduler":                    {plane("1.37.2", "", ""), "kube-apiserver=a:1.38.0 kube-scheduler@5=s:1.38.0", ""},
		"a bootstrap":                                     {"", plane("1.38.0", "1.38.0", "1.38.0"), ""},
		"an API server whose version is not known":        {plane("1.38.0", "1.38.0", ""), "kube-apiserver=a:latest kube-controller-manager=c:1.36.0", ""},
		"a Pod that is labelled otherwise is no client":   {plane("1.38.0", "", ""), plane("1.38.0", "", "") + " kube-scheduler(web)=kube-scheduler:1.20.0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: node(t, tt.before), After: node(t, tt.after)}, nodeselect.VersionSkew, nonEmpty(tt.want)...)
		})
	}
}

func TestANodeThatIsOutOfStepCanBeMended(t *testing.T) {
	const manager, api = "kube-system/kube-controller-manager ", " with kube-system/kube-apiserver "
	for name, tt := range map[string]struct{ before, kubelet, after, want string }{
		"what is not touched stands as it was":         {plane("1.36.2", "1.38.0", ""), "", plane("1.36.2", "1.38.0", "") + " web=w:2", ""},
		"a manager that was newer comes nearer":        {plane("1.36.2", "1.38.0", ""), "", plane("1.37.2", "1.38.0", ""), ""},
		"it comes nearer from its own side":            {plane("1.36.2", "1.38.0", ""), "", plane("1.36.2", "1.37.0", ""), ""},
		"both go up together":                          {plane("1.36.2", "1.37.0", ""), "", plane("1.37.2", "1.38.0", ""), ""},
		"it goes further away":                         {plane("1.37.2", "1.38.0", ""), "", plane("1.36.2", "1.38.0", ""), manager + "1.38.0" + api + "1.36.2"},
		"it goes further away only on the way":         {plane("1.37.2", "1.38.0", ""), "", plane("1.36.2", "1.36.2", ""), manager + "1.38.0" + api + "1.36.2"},
		"a manager that was older comes nearer":        {plane("1.38.0", "1.35.0", ""), "", plane("1.38.0", "1.36.0", ""), ""},
		"one that was older goes further away":         {plane("1.37.2", "1.35.0", ""), "", plane("1.38.0", "1.35.0", ""), manager + "1.35.0" + api + "1.38.0"},
		"one that was older becomes newer":             {plane("1.38.0", "1.35.0", ""), "", plane("1.38.0", "1.39.0", ""), manager + "1.39.0" + api + "1.38.0"},
		"another one is not excused":                   {plane("1.37.2", "1.38.0", "1.37.2"), "", plane("1.37.2", "1.38.0", "1.38.0"), "kube-system/kube-scheduler 1.38.0" + api + "1.37.2"},
		"a kubelet that was newer stays":               {plane("1.36.2", "", ""), "v1.37.0", plane("1.36.3", "", ""), ""},
		"a kubelet that was newer is left behind":      {plane("1.37.2", "", ""), "v1.38.0", plane("1.36.3", "", ""), "kubelet 1.38" + api + "1.36.3"},
		"a kubelet that was too old falls behind":      {plane("1.37.2", "", ""), "v1.33.0", plane("1.38.0", "", ""), "kubelet 1.33" + api + "1.38.0"},
		"a kubelet that was too old stays":             {plane("1.37.2", "", ""), "v1.33.0", plane("1.37.3", "", ""), ""},
		"a kubelet that was within reach leaves it":    {plane("1.37.2", "", ""), "v1.34.0", plane("1.38.0", "", ""), "kubelet 1.34" + api + "1.38.0"},
		"an API server below the kubelet":              {plane("1.37.2", "", ""), "v1.37.0", plane("1.36.2", "", ""), "kubelet 1.37" + api + "1.36.2"},
		"what was not known before is not an excuse":   {"kube-apiserver=a:latest " + plane("", "1.38.0", ""), "", plane("1.37.2", "1.38.0", ""), manager + "1.38.0" + api + "1.37.2"},
		"a renamed one has the old one's excuse":       {plane("1.36.2", "1.38.0", ""), "", plane("1.36.2", "", "") + " man(kube-controller-manager)=c:1.38.0", ""},
		"a second API server is judged like the first": {plane("1.37.2", "1.37.2", ""), "", plane("1.37.2", "1.37.2", "") + " api(kube-apiserver)=a:1.36.2", manager + "1.37.2 with kube-system/api 1.36.2"},
	} {
		t.Run(name, func(t *testing.T) {
			objects(t, Change{Before: node(t, tt.before), After: node(t, tt.after), KubeletVersion: tt.kubelet}, nodeselect.VersionSkew, nonEmpty(tt.want)...)
		})
	}
}

func TestASkewIsToldItsWayOut(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, kubelet, of, want string }{
		"a downgrade": {plane("1.38.0", "1.38.0", ""), plane("1.37.2", "1.37.2", ""), "", "kube-controller-manager 1.38.0 with",
			"the API server would be updated before it; downgrade the controller manager and the scheduler first, in a separate commit"},
		"a client that lags": {plane("1.37.2", "", "1.36.2"), plane("1.38.0", "", "1.38.0"), "", "kube-scheduler 1.36.2 with",
			"upgrade the controller manager and the scheduler first, in a separate commit"},
		"the cloud's": {"kube-apiserver=a:1.38.0 cloud-controller-manager=c:1.38.0", "kube-apiserver=a:1.37.0 cloud-controller-manager=c:1.37.0", "",
			"cloud-controller-manager", "downgrade the cloud controller manager first, in a separate commit"},
		"a turn that comes too early": {"kube-apiserver=a:1.37.2 kube-scheduler=s:1.37.2", "kube-apiserver=a:1.38.0 kube-scheduler@5=s:1.38.0", "",
			"kube-scheduler", "update it in a later commit, or give it a higher perch/wave"},
		"a version too new":       {"", plane("1.37.2", "1.38.0", ""), "", "kube-controller-manager", "downgrade it to 1.37"},
		"a version too old":       {"", plane("1.37.2", "1.35.0", ""), "", "kube-controller-manager", "must not be more than one minor version older than the API server; upgrade it to 1.37"},
		"a kubelet too new":       {plane("1.38.0", "", ""), plane("1.37.2", "", ""), "v1.38.0", "kubelet", "downgrade the kubelet first"},
		"a kubelet too old":       {plane("1.37.2", "", ""), plane("1.38.0", "", ""), "v1.34.0", "kubelet", "kubelet must not be more than 3 minor versions older than the API server; upgrade the kubelet first"},
		"an API server up":        {plane("1.36.0", "", ""), plane("1.38.0", "", ""), "", "kube-apiserver", "move to 1.37 first, in a separate commit"},
		"an API server down":      {plane("1.38.0", "", ""), plane("1.35.0", "", ""), "", "kube-apiserver", "move to 1.37 first, in a separate commit"},
		"all go too far together": {plane("1.36.0", "1.36.0", ""), plane("1.38.0", "1.38.0", ""), "", "kube-controller-manager", "change one minor version at a time"},
	} {
		t.Run(name, func(t *testing.T) {
			objections := Check(Change{Before: node(t, tt.before), After: node(t, tt.after), KubeletVersion: tt.kubelet})
			at := slices.IndexFunc(objections, func(o Objection) bool { return strings.Contains(o.Of, tt.of) })
			if at < 0 || !strings.HasSuffix(objections[at].Reason, tt.want) {
				t.Errorf("got %v", objections)
			}
		})
	}
}

// An upgrade that somebody has made on a node is undone as a whole, API server first. Its end is what counts.
func TestAnUpgradeMayBeUndoneInOneStep(t *testing.T) {
	up, down := node(t, "kube-apiserver=a:v1.37.2 kube-controller-manager=c:v1.37.2 kube-scheduler=s:v1.37.2"), node(t, "kube-apiserver=a:v1.36.3 kube-controller-manager=c:v1.36.3 kube-scheduler=s:v1.36.3")
	objects(t, Change{Before: up, After: down, RevertsUpgrade: true, KubeletVersion: "v1.36.3"}, nodeselect.VersionSkew)
	objects(t, Change{Before: up, After: down, RevertsUpgrade: true, KubeletVersion: "v1.37.2"}, nodeselect.VersionSkew, "kubelet 1.37 with kube-system/kube-apiserver 1.36.3")
}
