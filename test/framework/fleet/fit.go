package fleet

import (
	"fmt"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Fit makes a manifest of kubeadm's fit a test node, as WorkTree does with the example: its ports, its folders, and the patience of probes. All else
// stays as kubeadm wrote it.
func Fit(n *node.Node, manifest []byte) ([]byte, error) {
	return applyRules(adapter(n), manifest)
}

// FitWithOwnProbes is like Fit, but keeps the timings of the probes, so that the Pod takes as long to become ready as it
// does for users.
func FitWithOwnProbes(n *node.Node, manifest []byte) ([]byte, error) {
	return applyRules(placementRules(n), manifest)
}

func applyRules(rs rules, manifest []byte) ([]byte, error) {
	var pod map[string]any
	if err := yaml.Unmarshal(manifest, &pod); err != nil {
		return nil, err
	}
	for _, o := range rs.walk("", pod) {
		if err := set(pod, strings.Split(strings.TrimPrefix(o.Path, "/"), "/"), o.Value); err != nil {
			return nil, fmt.Errorf("%s: %w", o.Path, err)
		}
	}
	return yaml.Marshal(pod)
}

// set puts a value in the place of what is at a path.
func set(in any, path []string, value any) error {
	switch in := in.(type) {
	case map[string]any:
		if len(path) == 1 {
			in[path[0]] = value
			return nil
		}
		return set(in[path[0]], path[1:], value)
	case []any:
		i, err := strconv.Atoi(path[0])
		if err != nil {
			return err
		}
		if len(path) == 1 {
			in[i] = value
			return nil
		}
		return set(in[i], path[1:], value)
	}
	return fmt.Errorf("nothing is at %q", path[0])
}
