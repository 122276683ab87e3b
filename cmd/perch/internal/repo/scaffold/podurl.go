package scaffold

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
)

// MergeSources makes a folder with the manifests of the kubelet's folder, and the Pods that its staticPodURL has. The caller removes it.
func MergeSources(ctx context.Context, folder, address string) (both string, err error) {
	answer, err := fetch(ctx, address)
	address = RedactURL(address)
	if err != nil {
		return "", fmt.Errorf("the staticPodURL %s: %w", address, err)
	}
	pods, err := podsOfList(answer)
	if err != nil {
		return "", fmt.Errorf("%s: %w", address, err)
	}
	if both, err = os.MkdirTemp("", "perch-init-"); err != nil {
		return "", err
	}
	if err := os.CopyFS(both, os.DirFS(folder)); err != nil {
		return both, err
	}
	for name, text := range pods {
		file := filepath.Join(both, name)
		if _, err := os.Lstat(file); err == nil {
			return both, fmt.Errorf("%s of %s and %s define the same Pod; take it out of one of them first", name, folder, address)
		}
		if err := os.WriteFile(file, text, 0o600); err != nil {
			return both, err
		}
	}
	return both, nil
}

// RedactURL is a URL as people may see it.
func RedactURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "that is none"
	}
	return u.Redacted()
}

const longestAnswer = 8 << 20

// fetch asks as the kubelet does (pkg/kubelet/config/http.go).
func fetch(ctx context.Context, address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("it cannot be parsed; write it like https://boot.example.com/pods, and percent-encode signs in a password") // url.Error repeats the URL with its password
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it answers %s", response.Status)
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, longestAnswer+1))
	if len(data) > longestAnswer {
		return nil, fmt.Errorf("it answers more than %d MiB", longestAnswer>>20)
	}
	return data, err
}

// podsOfList returns the Pods of a Pod or a list of them, by the file that each would have in the kubelet's folder.
func podsOfList(answer []byte) (map[string][]byte, error) {
	document, err := fieldsOf(answer)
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
			return nil, errors.New("it answers neither a Pod nor a list of Pods")
		}
		if metadata["namespace"] == nil { // as the kubelet does
			metadata["namespace"] = "default"
		}
		namespace, _ := metadata["namespace"].(string)
		pod["apiVersion"], pod["kind"] = "v1", "Pod" // which items of a list need not say
		text, err := yaml.Marshal(pod)
		if err != nil {
			return nil, err
		}
		pods[render.FileName(namespace, name)] = text
	}
	if len(pods) == 0 {
		return nil, errors.New("it answers no Pod")
	}
	return pods, nil
}
