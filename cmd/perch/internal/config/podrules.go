package config

import (
	"cmp"
	"maps"
	"strings"

	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"

	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/images"
)

// PodRules holds the kubelet settings that determine which Pods it runs and when it pulls an image that is already present.
type PodRules struct {
	// Labels are the labels that the kubelet sets on its Node.
	Labels map[string]string
	// Features holds the kubelet's feature gates.
	Features map[string]bool
	// StaticPodURL is the kubelet's staticPodURL, if it has one.
	StaticPodURL string
	Verification images.VerificationConfig
}

func newPodRules(file kubeletv1beta1.KubeletConfiguration, flags map[string]string) PodRules {
	rules := PodRules{
		Labels:       parseKeyValuePairs(flags["node-labels"]),
		Features:     map[string]bool{},
		StaticPodURL: cmp.Or(flags["manifest-url"], file.StaticPodURL),
		Verification: images.VerificationConfig{
			Policy:    string(file.ImagePullCredentialsVerificationPolicy),
			Allowlist: file.PreloadedImagesVerificationAllowlist,
		},
	}
	maps.Copy(rules.Features, file.FeatureGates)
	// Each gate in the flag overrides the same gate in the file (cmd/kubelet/app/server.go, kubeletConfigFlagPrecedence).
	for name, value := range parseKeyValuePairs(flags["feature-gates"]) {
		rules.Features[name] = strings.EqualFold(value, "true")
	}
	if enabled, isSet := rules.Features["KubeletEnsureSecretPulledImages"]; isSet && !enabled {
		rules.Verification.Policy = string(kubeletv1beta1.NeverVerify)
	}
	return rules
}

// parseKeyValuePairs parses a flag value such as "a=b,c=d". A key without "=" has an empty value.
func parseKeyValuePairs(text string) map[string]string {
	pairs := map[string]string{}
	for pair := range strings.SplitSeq(text, ",") {
		if key, value, _ := strings.Cut(pair, "="); pair != "" {
			pairs[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return pairs
}

// KubeletNode returns the properties, other than the version, that determine which Pods this node's kubelet runs.
func (c AgentConfiguration) KubeletNode() guard.Node {
	rules := c.Kubelet.Rules
	return guard.Node{Name: c.Node.Name, Labels: rules.Labels, FeatureGates: rules.Features, HasStaticPodURL: rules.StaticPodURL != ""}
}
