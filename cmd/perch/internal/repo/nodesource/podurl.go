package nodesource

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
)

// MergeSources creates a temporary directory that contains the manifests in dir and the Pods served at the staticPodURL
// address. The caller must remove the directory.
func MergeSources(ctx context.Context, dir, address string) (mergedDir string, err error) {
	body, err := fetchStaticPods(ctx, address)
	address = sanitize.URL(address, sanitize.Mask)
	if err != nil {
		return "", fmt.Errorf("fetch staticPodURL %s: %w", address, err)
	}
	pods, err := splitPodList(body)
	if err != nil {
		return "", fmt.Errorf("%s: %w", address, err)
	}
	if mergedDir, err = os.MkdirTemp("", "perch-init-"); err != nil {
		return "", err
	}
	if err := os.CopyFS(mergedDir, os.DirFS(dir)); err != nil {
		return mergedDir, err
	}
	for name, text := range pods {
		file := filepath.Join(mergedDir, name)
		if _, err := os.Lstat(file); err == nil {
			return mergedDir, fmt.Errorf("%s in %s and %s define the same Pod; remove it from one of them first", name, dir, address)
		}
		if err := os.WriteFile(file, text, 0o600); err != nil {
			return mergedDir, err
		}
	}
	return mergedDir, nil
}

const maxResponseBytes = 8 << 20

// fetchStaticPods requests a staticPodURL as the kubelet does (pkg/kubelet/config/http.go).
func fetchStaticPods(ctx context.Context, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		// The original error is dropped because url.Error includes the URL with its password.
		return nil, errors.New("expected a URL such as https://boot.example.com/pods; percent-encode any special characters in the password")
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("unexpected status %s", response.Status)
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	if len(data) > maxResponseBytes {
		return nil, fmt.Errorf("response exceeds %d MiB", maxResponseBytes>>20)
	}
	return data, err
}

// splitPodList splits a Pod or a list of Pods into manifests, keyed by their file names in the manifest directory.
func splitPodList(body []byte) (map[string][]byte, error) {
	document, err := edit.DecodeFields(body)
	if err != nil {
		return nil, err
	}
	items := []any{document}
	if kind, _ := document["kind"].(string); strings.HasSuffix(kind, "List") {
		items, _ = document["items"].([]any)
	}
	pods := map[string][]byte{}
	for _, item := range items {
		pod, _ := item.(map[string]any)
		metadata, _ := pod["metadata"].(map[string]any)
		name, _ := metadata["name"].(string)
		if name == "" || pod["spec"] == nil {
			return nil, errors.New("response is neither a Pod nor a list of Pods")
		}
		// The kubelet applies the same default.
		if metadata["namespace"] == nil {
			metadata["namespace"] = "default"
		}
		namespace, _ := metadata["namespace"].(string)
		// The items of a list may omit apiVersion and kind.
		pod["apiVersion"] = "v1"
		pod["kind"] = "Pod"
		text, err := yaml.Marshal(pod)
		if err != nil {
			return nil, err
		}
		pods[render.FileName(namespace, name)] = text
	}
	if len(pods) == 0 {
		return nil, errors.New("response contains no Pods")
	}
	return pods, nil
}
