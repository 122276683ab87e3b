package images

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// Since Kubernetes 1.35, the kubelet records the repository name and the credentials with which it pulled each image.
// It pulls a present image again for a Pod that has not proven access to it
// (pkg/kubelet/images/pullmanager/image_pull_manager.go, MustAttemptImagePull). A static Pod has no credentials of its
// own, so it can use only images that are accessible to all Pods on the node.

// VerificationConfig holds the kubelet's settings for verifying image pull credentials.
type VerificationConfig struct {
	// Policy is the kubelet's imagePullCredentialsVerificationPolicy. It defaults to NeverVerifyPreloadedImages.
	Policy string
	// Allowlist is the kubelet's preloadedImagesVerificationAllowlist.
	Allowlist []string
}

// pulledRecord is the relevant subset of the kubelet's ImagePulledRecord (k8s.io/kubelet/config/v1beta1).
type pulledRecord struct {
	// CredentialMapping is keyed by repository name.
	CredentialMapping map[string]struct {
		NodePodsAccessible bool `json:"nodePodsAccessible"`
	} `json:"credentialMapping"`
}

// mustPullAgain reports whether the kubelet would pull an image even though it is present with the given ID.
func (p *Puller) mustPullAgain(image image, id string) bool {
	recordsDir := filepath.Join(p.kubeletRoot, "image_manager")
	if _, err := os.Stat(filepath.Join(recordsDir, "pulled")); err != nil {
		// A kubelet that keeps records creates this directory at startup.
		return false
	}
	var record pulledRecord
	data, err := os.ReadFile(recordPath(recordsDir, "pulled", id))
	pulledByKubelet := err == nil
	if err == nil {
		err = json.Unmarshal(data, &record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// The kubelet also pulls again if the record is unreadable.
		return true
	}
	if !pulledByKubelet {
		_, err := os.Stat(recordPath(recordsDir, "pulling", image.reference))
		pulledByKubelet = err == nil
	}
	// Kubernetes 1.35 prepended docker.io/library/, so on that version a short name causes one unnecessary request to
	// the registry.
	name := controlplane.TrimTagAndDigest(image.reference)
	return p.verification.requiresVerification(name, pulledByKubelet) && !record.CredentialMapping[name].NodePodsAccessible
}

// recordPath returns the path of one of the kubelet's pull records (pkg/kubelet/images/pullmanager/fs_pullrecords.go,
// cacheFilename).
func recordPath(recordsDir, kind, key string) string {
	return filepath.Join(recordsDir, kind, fmt.Sprintf("sha256-%x", sha256.Sum256([]byte(key))))
}

// requiresVerification reports whether the policy requires credential verification for a repository. It mirrors
// pkg/kubelet/images/pullmanager/image_pull_policies.go.
func (v VerificationConfig) requiresVerification(name string, pulledByKubelet bool) bool {
	switch v.Policy {
	case "NeverVerify":
		return false
	case "AlwaysVerify":
		return true
	case "NeverVerifyAllowlistedImages":
		return !slices.ContainsFunc(v.Allowlist, func(pattern string) bool {
			prefix, isWildcard := strings.CutSuffix(pattern, "*")
			matchesWildcard := isWildcard && strings.HasPrefix(name, prefix)
			return name == pattern || matchesWildcard
		})
	default:
		return pulledByKubelet
	}
}
