package config

import (
	"reflect"
	"testing"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/images"
)

func TestPodRules(t *testing.T) {
	const agent = "source: {url: /x}\nnode: {name: cp-1}\nkubelet: {config: FILES/config.yaml, flags: [FILES/flags]}\n"
	for name, tt := range map[string]struct {
		file, flags string
		node        guard.Node
		url         string
		verifies    images.VerificationConfig
	}{
		"nothing is set": {node: guard.Node{Name: "cp-1", Labels: map[string]string{}, FeatureGates: map[string]bool{}}},
		"by its file": {
			file: "featureGates: {A: true, B: false}\nstaticPodURL: http://u.test/pods\nimagePullCredentialsVerificationPolicy: NeverVerifyAllowlistedImages\npreloadedImagesVerificationAllowlist: [r.test/*]\n",
			node: guard.Node{Name: "cp-1", Labels: map[string]string{}, FeatureGates: map[string]bool{"A": true, "B": false}, HasStaticPodURL: true}, url: "http://u.test/pods",
			verifies: images.VerificationConfig{Policy: "NeverVerifyAllowlistedImages", Allowlist: []string{"r.test/*"}}},
		"flags win": {file: "featureGates: {A: true, B: false}\nstaticPodURL: http://u.test/pods\n",
			flags: "--feature-gates=B=true,KubeletEnsureSecretPulledImages=false --node-labels=disk=ssd,role= --manifest-url=http://v.test/",
			node:  guard.Node{Name: "cp-1", Labels: map[string]string{"disk": "ssd", "role": ""}, FeatureGates: map[string]bool{"A": true, "B": true, "KubeletEnsureSecretPulledImages": false}, HasStaticPodURL: true},
			url:   "http://v.test/", verifies: images.VerificationConfig{Policy: "NeverVerify"}},
		"each flag adds to those before": {flags: "--node-labels=disk=ssd,rack=1 --feature-gates=A=true --feature-gates B=true --node-labels=rack=2,edge",
			node: guard.Node{Name: "cp-1", Labels: map[string]string{"disk": "ssd", "rack": "2", "edge": ""}, FeatureGates: map[string]bool{"A": true, "B": true}}},
	} {
		t.Run(name, func(t *testing.T) {
			c, _, err := loadWith(t, agent, map[string]string{"config.yaml": kubeadmKubelet + tt.file, "flags": "X=\"" + tt.flags + "\"\n"})
			if err != nil {
				t.Fatal(err)
			}
			if got := c.KubeletNode(); !reflect.DeepEqual(got, tt.node) {
				t.Errorf("got %+v", got)
			}
			if rules := c.Kubelet.Rules; rules.StaticPodURL != tt.url || !reflect.DeepEqual(rules.Verification, tt.verifies) {
				t.Errorf("got %+v", rules)
			}
		})
	}
}

func TestADropInAddsFeatureGates(t *testing.T) {
	c, _, err := loadWith(t, "source: {url: /x}\nkubelet: {config: FILES/config.yaml, flags: [FILES/flags]}\n", map[string]string{
		"flags": "X=\"--config-dir=FILES/d\"\n", "config.yaml": kubeadmKubelet + "featureGates: {A: true, B: false}\n", "d/1.conf": dropIn + "featureGates: {B: true}\n"})
	if want := map[string]bool{"A": true, "B": true}; err != nil || !reflect.DeepEqual(c.Kubelet.Rules.Features, want) {
		t.Errorf("got %v, %v", c.Kubelet.Rules.Features, err)
	}
}
