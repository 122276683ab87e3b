package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// StartInstalled tests whether installed control plane Pods can start with the files that the host has now. It returns a result
// for each Pod, in order, and Passed only if the program has started. It returns an error only if the context is canceled.
func (r *Rehearser) StartInstalled(ctx context.Context, pods, installed render.Manifests) (results Results, err error) {
	change := Change{Incoming: pods, Installed: installed, Resulting: installed}
	lock, err := r.lockNode(ctx, installed)
	if err != nil {
		return inconclusiveResults(change, err), context.Cause(ctx)
	}
	defer r.Release(lock)
	c := &checker{rehearser: r, lock: lock, change: change}
	found := outcomes{}
	var servers []*temppod.Pod
	for _, m := range pods {
		found[m.File] = r.checkReplacedFiles(m)
	}
	// The API server comes last, because the clients need the rest of its deadline.
	for _, server := range slices.Concat(listComponents(pods, controlplane.Etcd), listComponents(pods, controlplane.APIServer)) {
		pod, err := c.startInstalledServer(ctx, server)
		found.keepWorst(server.Manifest.File, err)
		if pod.Result != nil {
			servers = append(servers, pod)
		}
	}
	defer r.Kill(ctx, servers)
	c.startInstalledClients(ctx, servers, found)
	for _, m := range pods {
		results = append(results, newStartResult(m, found[m.File]))
	}
	return results, context.Cause(ctx)
}

// keepWorst records an error, unless there is a definite failure already.
func (o outcomes) keepWorst(key string, err error) {
	if err != nil && !isFailedStart(o[key]) {
		o[key] = err
	}
}

var errNotStarted = errors.New("a rehearsal cannot start it on this node")

// startInstalledServer starts etcd or an API server. It returns the temporary Pod even with an error.
func (c *checker) startInstalledServer(ctx context.Context, server temppod.Component) (pod *temppod.Pod, err error) {
	r := c.rehearser
	if env := r.newEnvironment(c.change, nil); server.Name == controlplane.Etcd && r.Cluster != nil {
		pod, err = r.NewEtcd(server, env)
	} else {
		pod, err = r.NewTest(server.Manifest, env)
	}
	if err == nil {
		err = r.Start(ctx, c.lock, []*temppod.Pod{pod})
	}
	if err != nil {
		return pod, err
	}
	r.Heartbeat()
	if result := r.Await(ctx, []*temppod.Pod{pod}, temppod.Timeout)[0]; result.Verdict != temppod.Passed {
		return pod, result.Err()
	}
	if !slices.ContainsFunc(pod.Steps, func(step temppod.Step) bool { return step.Kind == temppod.StepStart }) {
		return pod, errNotStarted
	}
	return pod, nil
}

// startInstalledClients adds the outcomes of the controller managers and schedulers, by file. A client has started once it does its work.
func (c *checker) startInstalledClients(ctx context.Context, servers []*temppod.Pod, found outcomes) {
	r := c.rehearser
	_, hasServer := temppod.FindComponent(c.change.Installed, controlplane.APIServer)
	var probes []check
	files := map[string]string{}
	for _, probe := range []check{controllersCheck, schedulingCheck} {
		usual, _ := r.findClient(c.change, probe.client)
		for _, client := range listComponents(c.change.Incoming, probe.client) {
			// Building the Pod finds a missing or malformed file even if no API server starts.
			_, err := r.NewClient(client, r.newEnvironment(c.change, nil), "")
			found.keepWorst(client.Manifest.File, err)
			if canStart := r.Cluster != nil && hasServer && client.Manifest.File == usual.Manifest.File; !canStart {
				found.keepWorst(client.Manifest.File, errNotStarted)
			} else if err == nil {
				probes = append(probes, probe)
				files[probe.name] = client.Manifest.File
			}
		}
	}
	if len(probes) == 0 {
		return
	}
	for name, outcome := range c.startControlPlane(ctx, c.change, servers).probe(ctx, probes, 0) {
		found.keepWorst(files[name], outcome)
	}
}

// isFailedStart reports whether the outcome of a start is an exit with an error, or a missing or malformed file.
func isFailedStart(outcome error) bool {
	return temppod.VerdictOf(outcome) == temppod.Failed || errors.As(outcome, new(*exitError)) || errors.As(outcome, new(*temppod.MissingFileError))
}

func newStartResult(m render.Manifest, outcome error) Result {
	result := Result{Result: temppod.Result{Pod: m.String(), Verdict: temppod.Passed, Message: "it has started"}}
	if outcome != nil {
		result.Verdict = temppod.Inconclusive
		result.Message = outcome.Error()
	}
	if isFailedStart(outcome) {
		result.Verdict = temppod.Failed
	}
	if exit, ok := errors.AsType[*exitError](outcome); ok {
		result.Output = exit.result.Output
	} else if final, ok := errors.AsType[*temppod.VerdictError](outcome); ok {
		result.Output = final.Output
	}
	return result
}

// checkReplacedFiles fails if a program would exit because of a key pair that its temporary Pod does not get. A signer accepts
// only one certificate (k8s.io/kubernetes/pkg/controller/certificates/signer, caProvider.setCA).
func (r *Rehearser) checkReplacedFiles(m render.Manifest) error {
	for _, component := range temppod.ListComponents(m.Pod) {
		for _, flags := range listReplacedKeyPairs(component) {
			link := trustLink{trustRule: &trustRule{credentials: []credentialFlags{flags}}, from: r.newParty(temppod.Component{Component: component, Manifest: m})}
			chain, err := link.readCredential()
			if len(chain) > 1 && component.Name == controlplane.ControllerManager {
				err = fmt.Errorf("%s has %d certificates, but a signer accepts only one", link.describeCredential(), len(chain))
			}
			if temppod.VerdictOf(err) == "" { // A file that perch cannot read has the verdict Skipped.
				return temppod.NewVerdictError(temppod.Failed, "%v", err)
			}
		}
	}
	return nil
}

// listReplacedKeyPairs returns the flags of the signers, and of the API server's credential for etcd.
func listReplacedKeyPairs(c controlplane.Component) (pairs []credentialFlags) {
	pairs = []credentialFlags{{"etcd-certfile", "etcd-keyfile"}}
	for _, flag := range c.Flags() {
		if signer, _ := strings.CutSuffix(flag, "cert-file"); strings.HasPrefix(signer, "cluster-signing-") && c.RunsSigner() {
			pairs = append(pairs, credentialFlags{flag, signer + "key-file"})
		}
	}
	return slices.DeleteFunc(pairs, func(pair credentialFlags) bool { return c.Get(pair.certificate) == "" || c.Get(pair.key) == "" })
}
