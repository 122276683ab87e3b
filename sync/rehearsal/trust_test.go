package rehearsal

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// newPKI returns a directory with NAME.crt and NAME.key for several CAs and their certificates, and with bundles.
func newPKI(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	pairs := map[string]*certtest.Pair{}
	encoded := map[string][]byte{}
	client, server := x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth
	for _, c := range []struct {
		name, issuer string
		usages       []x509.ExtKeyUsage
	}{
		{"ca", "ca", nil}, {"etcd-ca", "etcd-ca", nil}, {"proxy-ca", "proxy-ca", nil}, {"sub-ca", "ca", nil}, {"sa", "sa", nil},
		{"server", "ca", []x509.ExtKeyUsage{server}},
		{"member", "etcd-ca", []x509.ExtKeyUsage{server, client}},
		{"etcd-client", "etcd-ca", []x509.ExtKeyUsage{client}},
		{"proxy", "proxy-ca", []x509.ExtKeyUsage{client}},
		{"sub-client", "sub-ca", []x509.ExtKeyUsage{client}},
	} {
		pairs[c.name] = certtest.New(x509.Certificate{
			Subject: pkix.Name{CommonName: c.name}, IsCA: c.usages == nil, BasicConstraintsValid: true, ExtKeyUsage: c.usages, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		}, pairs[c.issuer])
		encoded[c.name+".crt"] = []byte(pairs[c.name].CertificatePEM())
		encoded[c.name+".key"] = []byte(pairs[c.name].KeyPEM())
	}
	encoded["bundle.crt"] = slices.Concat(encoded["ca.crt"], encoded["etcd-ca.crt"])
	encoded["chain.crt"] = slices.Concat(encoded["sub-client.crt"], encoded["sub-ca.crt"])
	for name, data := range encoded {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// trustingFlags holds the flags of a control plane that trusts itself. "@" stands for the directory of newPKI.
var trustingFlags = map[string]string{
	"etcd": "--listen-client-urls=https://0.0.0.0:2379 --listen-peer-urls=https://0.0.0.0:2380 --cert-file=@member.crt --key-file=@member.key " +
		"--trusted-ca-file=@etcd-ca.crt --peer-cert-file=@member.crt --peer-key-file=@member.key --peer-trusted-ca-file=@etcd-ca.crt",
	"kube-apiserver": "--etcd-servers=https://127.0.0.1:2379 --etcd-cafile=@etcd-ca.crt --etcd-certfile=@etcd-client.crt --etcd-keyfile=@etcd-client.key " +
		"--proxy-client-cert-file=@proxy.crt --proxy-client-key-file=@proxy.key --requestheader-client-ca-file=@proxy-ca.crt --client-ca-file=@ca.crt " +
		"--tls-cert-file=@server.crt --tls-private-key-file=@server.key --service-account-key-file=@sa.crt --service-account-signing-key-file=@sa.key",
	"kube-controller-manager": "--cluster-signing-cert-file=@ca.crt --cluster-signing-key-file=@ca.key --root-ca-file=@ca.crt --service-account-private-key-file=@sa.key",
}

// newComponent returns a Pod on the host's network that mounts a directory at /pki.
func newComponent(t *testing.T, name, flags, dir string) render.Manifest {
	t.Helper()
	command, err := json.Marshal(strings.Fields(name + " " + strings.ReplaceAll(flags, "@", "/pki/")))
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system}
spec:
  hostNetwork: true
  containers: [{name: main, image: "%[1]s:v1", command: %s, volumeMounts: [{name: pki, mountPath: /pki}]}]
  volumes: [{name: pki, hostPath: {path: %q}}]
`, name, command, dir))
}

func TestRehearser_ComparesTrust(t *testing.T) {
	const etcd, server, manager = "etcd", "kube-apiserver", "kube-controller-manager"
	type flags map[string]string
	dir := newPKI(t)
	for name, tt := range map[string]struct {
		// before and after hold further flags. Those from before are kept.
		before, after flags
		verdict       temppod.Verdict
		message       string
	}{
		"another proxy CA":         {nil, flags{server: "--requestheader-client-ca-file=@ca.crt"}, temppod.Failed, "aggregated APIs"},
		"no proxy CA":              {nil, flags{server: "--requestheader-client-ca-file="}, temppod.Failed, "has no --requestheader-client-ca-file"},
		"another proxy name":       {nil, flags{server: "--requestheader-allowed-names=a,b"}, temppod.Failed, `lacks "proxy"`},
		"a key of another pair":    {nil, flags{server: "--etcd-keyfile=@member.key"}, temppod.Failed, "is not the key of --etcd-certfile"},
		"no client certificate":    {nil, flags{server: "--etcd-certfile="}, temppod.Failed, "etcd would reject"},
		"etcd trusts another CA":   {nil, flags{etcd: "--trusted-ca-file=@ca.crt"}, temppod.Failed, "etcd would reject"},
		"etcd trusts the system":   {nil, flags{etcd: "--trusted-ca-file= --client-cert-auth"}, temppod.Failed, "etcd without --trusted-ca-file"},
		"etcd begins to ask":       {flags{etcd: "--trusted-ca-file=", server: "--etcd-certfile="}, flags{etcd: "--trusted-ca-file=@etcd-ca.crt"}, temppod.Failed, "lacks --etcd-certfile"},
		"etcd is not trusted":      {nil, flags{server: "--etcd-cafile=@ca.crt"}, temppod.Failed, "would reject etcd"},
		"etcd lacks a name":        {nil, flags{server: "--etcd-servers=https://localhost:2379"}, temppod.Failed, "localhost"},
		"a key in place of a CA":   {nil, flags{server: "--etcd-cafile=@ca.key"}, temppod.Failed, "has no certificate"},
		"a peer that cannot serve": {nil, flags{etcd: "--peer-cert-file=@etcd-client.crt --peer-key-file=@etcd-client.key"}, temppod.Failed, "key usage"},
		"a peer of another CA":     {nil, flags{etcd: "--peer-client-cert-file=@proxy.crt --peer-client-key-file=@proxy.key"}, temppod.Failed, "reject each other"},
		"another root CA":          {nil, flags{manager: "--root-ca-file=@etcd-ca.crt"}, temppod.Failed, "Pods would reject"},
		"another client CA":        {nil, flags{server: "--client-ca-file=@etcd-ca.crt"}, temppod.Failed, "kubelets would be rejected"},
		"an intermediate signer":   {nil, flags{manager: "--cluster-signing-cert-file=@sub-ca.crt --cluster-signing-key-file=@sub-ca.key"}, temppod.Failed, "is not in"},
		"a bundle as the signer":   {nil, flags{manager: "--cluster-signing-cert-file=@bundle.crt"}, temppod.Failed, "accepts only one"},
		"another key for Secrets":  {nil, flags{manager: "--service-account-private-key-file=@ca.key"}, temppod.Failed, "tokens in Secrets"},
		"another key for new Pods": {nil, flags{server: "--service-account-signing-key-file=@ca.key"}, temppod.Failed, "tokens of new Pods"},
		"another kubelet signer": {flags{server: "--kubelet-certificate-authority=@ca.crt"},
			flags{manager: "--cluster-signing-kubelet-serving-cert-file=@etcd-ca.crt --cluster-signing-kubelet-serving-key-file=@etcd-ca.key"}, temppod.Failed, "kubectl logs"},
		"an old fault excuses no other": {flags{server: "--etcd-cafile=@ca.crt"}, flags{server: "--client-ca-file=@etcd-ca.crt"}, temppod.Failed, "kubelets"},

		"bundles":                   {nil, flags{server: "--client-ca-file=@bundle.crt --etcd-cafile=@bundle.crt", etcd: "--trusted-ca-file=@bundle.crt"}, temppod.Passed, ""},
		"both sides change":         {nil, flags{server: "--etcd-certfile=@chain.crt --etcd-keyfile=@sub-client.key", etcd: "--trusted-ca-file=@ca.crt"}, temppod.Passed, ""},
		"a second key for tokens":   {nil, flags{server: "--service-account-key-file=@ca.crt", manager: "--service-account-private-key-file=@ca.key"}, temppod.Passed, ""},
		"an old fault":              {flags{server: "--requestheader-client-ca-file=@ca.crt"}, flags{server: "--v=1"}, temppod.Passed, ""},
		"kubelets of another CA":    {nil, flags{server: "--kubelet-certificate-authority=@etcd-ca.crt"}, temppod.Passed, ""},
		"no signer":                 {nil, flags{manager: "--cluster-signing-cert-file="}, temppod.Passed, ""},
		"a file that is not there":  {nil, flags{server: "--etcd-cafile=/in/the/image.crt"}, temppod.Skipped, "cannot read kube-apiserver's --etcd-cafile"},
		"the past is unknown":       {flags{server: "--etcd-cafile=/in/the/image.crt"}, flags{server: "--etcd-cafile=@ca.crt"}, temppod.Skipped, "cannot read"},
		"etcd's configuration file": {nil, flags{etcd: "--config-file=@etcd.yaml --trusted-ca-file=@ca.crt"}, temppod.Skipped, "not in its flags"},
	} {
		t.Run(name, func(t *testing.T) {
			var change Change
			for _, component := range []string{etcd, server, manager} {
				before := trustingFlags[component] + " " + tt.before[component]
				next := newComponent(t, component, before+" "+tt.after[component], dir)
				change.Installed = append(change.Installed, newComponent(t, component, before, dir))
				change.Resulting = append(change.Resulting, next)
				if tt.after[component] != "" {
					change.Incoming = append(change.Incoming, next)
				}
			}
			wantTrust(t, change, tt.verdict, tt.message)
			change.OverriddenChecks = []string{CheckTrust}
			wantTrust(t, change, temppod.Skipped, "overrides")
		})
	}
	t.Run("the API server moves to an etcd elsewhere, with another CA", func(t *testing.T) {
		member := newComponent(t, etcd, trustingFlags[etcd], dir)
		next := newComponent(t, server, strings.NewReplacer("127.0.0.1", "192.0.2.1", "etcd-ca.crt", "ca.crt").Replace(trustingFlags[server]), dir)
		installed := render.Manifests{member, newComponent(t, server, trustingFlags[server], dir)}
		wantTrust(t, Change{Installed: installed, Incoming: render.Manifests{next}, Resulting: render.Manifests{member, next}}, temppod.Passed, "")
	})
}

func wantTrust(t *testing.T, change Change, verdict temppod.Verdict, message string) {
	t.Helper()
	var results Results
	for _, m := range change.Incoming {
		results = results.add(temppod.Result{Pod: m.String(), Verdict: temppod.Passed})
	}
	(&Rehearser{Runner: temppod.Runner{RealVolumes: volumes.New(t.TempDir())}}).checkTrust(change, results)
	for _, result := range results {
		if len(result.Checks) != 1 || result.Checks[0].Verdict != verdict || !strings.Contains(result.Checks[0].Message, message) {
			t.Errorf("checks of %s = %+v, want %s with %q", result.Pod, result.Checks, verdict, message)
		}
	}
}
