package certificates

import (
	"strings"
	"testing"
	"time"
)

// awaitsRotation observes a Pod that must be outdated, and reports whether only an operator may restart it.
func (p *runningPod) awaitsRotation() bool {
	p.Helper()
	p.observe(time.Minute)
	starts := map[string]Start{"a.yaml": {ID: p.containerID, Time: p.startedAt}}
	_, outdated := ReadUsage(p.stateDir).Observe(p.manifests, starts, p.handshake, p.clock)
	if len(outdated) != 1 || outdated[0].Obstacle != "" {
		p.Fatalf("outdated Pods = %+v, want one without an obstacle", outdated)
	}
	return outdated[0].AwaitsRotation
}

func TestUsage_NeedsEvidenceOfAChangedCA(t *testing.T) {
	ca := newCA(0, 100*day)
	old, other := ca.CertificatePEM(), newCA(0, 3650*day).CertificatePEM()
	young := newCA(time.Hour, 3650*day).CertificatePEM()
	leaf := issueLeaf(ca, 50*day)
	for file, encode := range map[string]func(authorities string) string{
		"ca.crt":      func(authorities string) string { return authorities },
		"client.conf": func(authorities string) string { return newKubeconfig(authorities, leaf) },
	} {
		for _, tt := range []struct {
			name, loaded string
			isSeen       bool
			// versions lists the CAs at each later observation.
			versions []string
			wantWait bool
		}{
			{name: "the same CA", loaded: old, versions: []string{old}},
			{name: "a bundle", loaded: old, versions: []string{old + other}, wantWait: true},
			{name: "a CA that is younger than the Pod", loaded: old, versions: []string{young}, wantWait: true},
			{name: "the same CA and then another", loaded: old, versions: []string{old, other}, wantWait: true},
			{name: "a bundle and then only the new CA", loaded: old, versions: []string{old + other, other}, wantWait: true},
			{name: "another CA that is taken back", loaded: old, versions: []string{old, other, old}},
			{name: "a known CA with a comment", loaded: old, isSeen: true, versions: []string{"# Managed\n" + old}},
			{name: "a known bundle in another order", loaded: old + other, isSeen: true, versions: []string{other + old}},
			{name: "a known bundle without the old CA", loaded: old + other, isSeen: true, versions: []string{other}, wantWait: true},
		} {
			t.Run(file+" with "+tt.name, func(t *testing.T) {
				p := startPodWith(t, files{file: encode(tt.loaded), "tls.crt": leaf})
				if tt.isSeen {
					p.wantOutdated()
				}
				p.replace("/pki/tls.crt", issueLeaf(ca, 365*day))
				var got bool
				for _, authorities := range tt.versions {
					p.replace("/pki/"+file, encode(authorities))
					p.clock = p.clock.Add(time.Hour)
					got = p.awaitsRotation()
				}
				if got != tt.wantWait {
					t.Errorf("AwaitsRotation = %t, want %t", got, tt.wantWait)
				}
			})
		}
	}
}

func TestUsage_HoldsBackEachStageOfARotation(t *testing.T) {
	old, next := newCA(0, 100*day), newCA(0, 3650*day)
	bundle := old.CertificatePEM() + next.CertificatePEM()
	oldLeaf, nextLeaf := issueLeaf(old, 50*day), issueLeaf(next, 365*day)
	p := startPodWith(t, files{"ca.crt": old.CertificatePEM(), "client.conf": newKubeconfig(old.CertificatePEM(), oldLeaf)})
	for _, stage := range []struct {
		name     string
		replaced files
	}{
		{name: "both CAs are trusted", replaced: files{"ca.crt": bundle, "client.conf": newKubeconfig(bundle, oldLeaf)}},
		// kubeadm leaves only the signing CA in a kubeconfig.
		{name: "the leaves are replaced", replaced: files{"client.conf": newKubeconfig(next.CertificatePEM(), nextLeaf)}},
		{name: "the old CA is removed", replaced: files{"ca.crt": next.CertificatePEM()}},
	} {
		p.replaceAll(stage.replaced)
		if !p.awaitsRotation() {
			t.Errorf("the Pod would restart by itself once %s", stage.name)
		}
		p.restart()
		p.wantOutdated()
	}
}

func TestUsage_KeepsNoOrderForServicesOutsideTheCluster(t *testing.T) {
	const system, private, config = "/etc/ssl/certs/ca-certificates.crt", "/pki/ca.crt", "/pki/client.conf"
	ca := newCA(0, 100*day)
	leaf := issueLeaf(ca, 50*day)
	for _, tt := range []struct {
		name, program, flags, env, file string
		wantWait                        bool
	}{
		{name: "an identity provider", program: "kube-apiserver", flags: "--oidc-ca-file=@", file: private},
		{name: "an identity provider with public CAs", program: "kube-apiserver", flags: "--oidc-ca-file=@", file: system},
		{name: "SSL_CERT_FILE", program: "kube-apiserver", env: "{name: SSL_CERT_FILE, value: @}", file: system},
		{name: "a webhook", program: "kube-apiserver", flags: "--audit-webhook-config-file=@", file: config},
		{name: "a webhook in a configuration file", program: "kube-apiserver", file: config},
		{name: "a plugin with public CAs", program: "kms", flags: "--vault-ca-cert=@", file: system},
		{name: "a plugin with a private CA", program: "kms", flags: "--ca-cert=@", file: private, wantWait: true},
		{name: "a mounted kubeconfig of a client", program: "kube-vip", file: config, wantWait: true},
		{name: "clients with the system's bundle", program: "kube-apiserver", flags: "--client-ca-file=@", file: system, wantWait: true},
		{name: "clients and an identity provider", program: "kube-apiserver", flags: "--client-ca-file=@, --oidc-ca-file=@", file: private, wantWait: true},
		{name: "an identity provider and a proxy", program: "kube-apiserver", flags: "--oidc-ca-file=@, --requestheader-client-ca-file=@", file: private, wantWait: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &runningPod{node: newNode(t), stateDir: t.TempDir(), clock: now}
			p.manifests = p.parse(strings.NewReplacer("PROGRAM", tt.program, "@", tt.file).Replace(`apiVersion: v1
kind: Pod
metadata: {name: a, namespace: kube-system}
spec:
  volumes: [{name: file, hostPath: {path: @}}]
  containers:
  - {name: a, image: a, command: [PROGRAM], args: [` + tt.flags + `], env: [` + tt.env + `], volumeMounts: [{name: file, mountPath: @}]}
`))
			write := func(authorities string) {
				if tt.file == config {
					authorities = newKubeconfig(authorities, leaf)
				}
				p.replace(tt.file, authorities)
			}
			write(ca.CertificatePEM())
			p.restart()
			p.wantOutdated()
			write(ca.CertificatePEM() + newCA(0, 3650*day).CertificatePEM())
			if got := p.awaitsRotation(); got != tt.wantWait {
				t.Errorf("AwaitsRotation = %t, want %t", got, tt.wantWait)
			}
		})
	}
}
