package fleet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// readOperators reads a person's kubeconfig as kubectl does: exec plugins are allowed, and of several files, listed as in $KUBECONFIG, the first to set
// a value wins. The file's mode is not checked, since its owner reads it.
func readOperators(list string) (*rest.Config, error) {
	paths, found := filepath.SplitList(list), false
	for _, path := range paths {
		file, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) && len(paths) > 1 {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("kubeconfig: %w", err)
		}
		found = true
		file.Close() //nolint:errcheck // only whether it can be read
	}
	if !found {
		return nil, fmt.Errorf("kubeconfig: none of %s is there", list)
	}
	file, err := (&clientcmd.ClientConfigLoadingRules{Precedence: paths}).Load()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: is no kubeconfig", list) // what it says may repeat what is in the file
	}
	config, err := restOf(file)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %s: %w", list, err)
	}
	return config, nil
}
