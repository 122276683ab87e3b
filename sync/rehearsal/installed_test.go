package rehearsal

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

var badFileExit = kubelet.Exit{Code: 1, Log: "Error: bad file\n"}

func startInstalled(t *testing.T, r *Rehearser, installed render.Manifests) (results Results) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var err error
		if results, err = r.StartInstalled(t.Context(), installed, installed); err != nil {
			t.Fatal(err)
		}
	})
	wantNoFiles(t, r)
	return results
}

func TestRehearser_StartsInstalledPods(t *testing.T) {
	const server, scheduler = controlplane.APIServer, controlplane.Scheduler
	noScheduling := []string{CheckScheduling, CheckScheduling}
	// The verdicts are those of etcd, the API server and the scheduler.
	for name, tt := range map[string]struct {
		etcdFlags, exiting, kubeconfig string
		faults                         []string
		unreachable                    error
		want                           string
	}{
		"all start":               {want: "Passed Passed Passed"},
		"etcd exits":              {etcdFlags: "--bad", want: "Failed Passed Passed"},
		"etcd cannot be isolated": {etcdFlags: "--config-file=@a", want: "Inconclusive Passed Passed"},
		"the API server exits":    {exiting: server, want: "Passed Failed Inconclusive"},
		"the scheduler exits":     {exiting: scheduler, faults: noScheduling, want: "Passed Passed Failed"},
		"the scheduler is slow":   {faults: noScheduling, want: "Passed Passed Inconclusive"},
		"a malformed kubeconfig needs no API server": {exiting: server, kubeconfig: "[", want: "Passed Failed Failed"},
		"a kubeconfig is empty":                      {kubeconfig: "\n", want: "Passed Passed Failed"},
		"the kubelet is down":                        {unreachable: errors.New("down"), want: "Inconclusive Inconclusive Inconclusive"},
	} {
		t.Run(name, func(t *testing.T) {
			r, c, change := newMemberChange(t, tt.etcdFlags, "")
			c.exits = map[string]kubelet.Exit{tt.exiting: badFileExit}
			c.faults = tt.faults
			c.unreachable = tt.unreachable
			if tt.kubeconfig != "" {
				c.writeFile("client.conf", tt.kubeconfig)
			}
			results := startInstalled(t, r, append(change.Installed, parse(t, apiServerYAML), c.parseClient()))
			var verdicts []string
			for _, result := range results {
				verdicts = append(verdicts, string(result.Verdict))
			}
			if strings.Join(verdicts, " ") != tt.want || (tt.exiting != "" && results.Failure().Output != "bad file") {
				t.Errorf("results = %+v, want %s with the output of an exit", results, tt.want)
			}
		})
	}
	t.Run("accepted arguments are no start, but a missing file is a failure", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		installed := render.Manifests{newComponent(t, server, "--etcd-cafile=@ca.crt", "/host")}
		wantResult(t, startInstalled(t, r, installed)[0], temppod.Inconclusive, "cannot start it")
		c.missing = []string{"/host/ca.crt"}
		wantResult(t, startInstalled(t, r, installed)[0], temppod.Failed, "does not exist")
	})
}

func TestRehearser_ReadsTheKeyPairsThatItReplaces(t *testing.T) {
	const manager, bundle = controlplane.ControllerManager, "--cluster-signing-cert-file=@bundle.crt --cluster-signing-key-file=@ca.key"
	pki := newPKI(t)
	for name, tt := range map[string]struct{ program, flags, failure string }{
		"a good signer":                       {manager, "--cluster-signing-cert-file=@ca.crt --cluster-signing-key-file=@ca.key", ""},
		"a bundle":                            {manager, bundle, "accepts only one"},
		"a bundle with kubeadm's controllers": {manager, bundle + " --controllers=*,tokencleaner", "accepts only one"},
		"a disabled signer":                   {manager, bundle + " --controllers=*,-csrsigning", ""},
		"other controllers":                   {manager, bundle + " --controllers=job", ""},
		"an external CA":                      {manager, "--cluster-signing-cert-file= --cluster-signing-key-file=", ""},
		"a file in the image":                 {manager, "--cluster-signing-cert-file=/a --cluster-signing-key-file=/b", ""},
		"another key":                         {manager, "--cluster-signing-legacy-unknown-cert-file=@ca.crt --cluster-signing-legacy-unknown-key-file=@sa.key", "is not the key"},
		"a chain for etcd":                    {controlplane.APIServer, "--etcd-certfile=@chain.crt --etcd-keyfile=@sub-client.key", ""},
		"another key for etcd":                {controlplane.APIServer, "--etcd-certfile=@chain.crt --etcd-keyfile=@sa.key", "is not the key"},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newScriptedCluster(t)
			pods := render.Manifests{newComponent(t, tt.program, tt.flags, pki)}
			ofCommit := runChecks(t, r, Change{Incoming: pods, Installed: pods, Resulting: pods})
			for _, result := range append(startInstalled(t, r, pods), ofCommit) {
				if (result.Verdict == temppod.Failed) != (tt.failure != "") || !strings.Contains(result.Message, tt.failure) {
					t.Errorf("result = %+v, want the failure %q", result, tt.failure)
				}
			}
		})
	}
}

func TestRehearser_ReportsAFailedStartThatIsNoRegression(t *testing.T) {
	for _, exits := range []bool{true, false} {
		flags := ""
		r, c := newScriptedCluster(t, slices.Repeat([]string{CheckScheduling}, 2)...)
		if exits {
			flags = "--bad"
			c.exits = map[string]kubelet.Exit{controlplane.Scheduler: badFileExit}
		}
		etcdHost, _, change := newMemberChange(t, flags, flags)
		for _, result := range []Result{runChecks(t, r, c.newChange(c.parseClient())), runChecks(t, etcdHost, change)} {
			if result.Verdict == temppod.Failed || result.HasFailedToStart != exits {
				t.Errorf("result = %+v, want no failure, and a failed start: %t", result, exits)
			}
		}
	}
}

func TestRehearser_ReportsAStartDespiteAnInconclusiveCheck(t *testing.T) {
	for _, tt := range []struct {
		name, fault string
		// wantStarted is keyed by Pod.
		wantStarted map[string]bool
	}{
		{
			name: "tokens are rejected", fault: CheckNewTokens,
			wantStarted: map[string]bool{"kube-system/kube-apiserver": true, "kube-system/kube-scheduler": true},
		},
		{
			name: "the scheduler does no work", fault: CheckScheduling,
			wantStarted: map[string]bool{"kube-system/kube-apiserver": true, "kube-system/kube-scheduler": false},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.fault, tt.fault)
			change := c.newChange(parse(t, apiServerYAML), c.parseClient())
			synctest.Test(t, func(t *testing.T) {
				results, err := r.Run(t.Context(), change)
				isInconclusive := func(result Result) bool { return result.Verdict == temppod.Inconclusive }
				if err != nil || len(results) != 2 || !slices.ContainsFunc(results, isInconclusive) {
					t.Fatalf("Run() = %+v, %v, want two results, of which one is inconclusive", results, err)
				}
				for _, result := range results {
					if want := tt.wantStarted[result.Pod]; result.HasStarted() != want {
						t.Errorf("result = %+v, want a start: %t", result, want)
					}
				}
			})
		})
	}
	t.Run("accepted arguments are no start", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		r.Cluster = nil
		if result := runChecks(t, r, c.newChange(c.parseClient())); result.HasStarted() {
			t.Errorf("result = %+v, want no start", result)
		}
	})
}
