package config

import (
	"cmp"
	"maps"
	"runtime"
	"strconv"
	"strings"

	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"

	"github.com/perch-gitops/perch/internal/controlplane"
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
	// PodLogsDir is where the kubelet creates a directory for each Pod's logs.
	PodLogsDir   string
	Verification images.VerificationConfig
	// DiskThresholds and MemoryThresholds list the amounts of free disk space and memory below which the kubelet evicts Pods.
	DiskThresholds, MemoryThresholds []string
	// maxPods and podsPerCore are the kubelet's limits on the number of Pods, or 0 if they are not set.
	maxPods, podsPerCore int
}

// defaultMaxPods is the kubelet's default (pkg/kubelet/apis/config/v1beta1/defaults.go).
const defaultMaxPods = 110

// MaxPods returns the number of Pods that the kubelet admits (pkg/kubelet/nodestatus/setters.go, MachineInfo).
func (r PodRules) MaxPods() int {
	limit := cmp.Or(r.maxPods, defaultMaxPods)
	if r.podsPerCore > 0 {
		return min(limit, r.podsPerCore*runtime.NumCPU())
	}
	return limit
}

func newPodRules(file kubeletv1beta1.KubeletConfiguration, flags map[string]string) PodRules {
	rules := PodRules{
		Labels:       controlplane.ParsePairs(flags["node-labels"]),
		Features:     map[string]bool{},
		StaticPodURL: cmp.Or(flags["manifest-url"], file.StaticPodURL),
		PodLogsDir:   cmp.Or(file.PodLogsDir, "/var/log/pods"),
		Verification: images.VerificationConfig{
			Policy:    string(file.ImagePullCredentialsVerificationPolicy),
			Allowlist: file.PreloadedImagesVerificationAllowlist,
		},
	}
	rules.DiskThresholds = listDiskThresholds(file, flags)
	rules.MemoryThresholds = listThresholds(file, flags, "memory.available")
	rules.maxPods = intSetting(flags["max-pods"], file.MaxPods)
	rules.podsPerCore = intSetting(flags["pods-per-core"], file.PodsPerCore)
	maps.Copy(rules.Features, file.FeatureGates)
	// Each gate in the flag overrides the same gate in the file (cmd/kubelet/app/server.go, kubeletConfigFlagPrecedence).
	for name, value := range controlplane.ParsePairs(flags["feature-gates"]) {
		rules.Features[name] = strings.EqualFold(value, "true")
	}
	if enabled, isSet := rules.Features["KubeletEnsureSecretPulledImages"]; isSet && !enabled {
		rules.Verification.Policy = string(kubeletv1beta1.NeverVerify)
	}
	return rules
}

// intSetting returns the value of a flag, or the value from the configuration file if the flag is not set.
func intSetting(flag string, fileValue int32) int {
	if value, err := strconv.Atoi(flag); err == nil {
		return value
	}
	return int(fileValue)
}

// KubeletNode returns the properties, other than the version, that determine which Pods this node's kubelet runs.
func (c AgentConfiguration) KubeletNode() guard.Node {
	rules := c.Kubelet.Rules
	return guard.Node{Name: c.Node.Name, Labels: rules.Labels, FeatureGates: rules.Features, HasStaticPodURL: rules.StaticPodURL != ""}
}
