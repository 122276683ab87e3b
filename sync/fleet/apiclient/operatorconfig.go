package apiclient

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// readOperatorKubeconfig loads an operator's kubeconfig like kubectl. Exec plugins and OIDC are allowed, and if list names
// several files, as in $KUBECONFIG, the first file to set a value wins. File permissions are not checked, since the
// files are read by their owner. An empty context selects the current one.
func readOperatorKubeconfig(list, context string) (_ *rest.Config, selected string, _ error) {
	paths := filepath.SplitList(list)
	found := false
	for _, path := range paths {
		file, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) && len(paths) > 1 {
			continue
		}
		if err != nil {
			return nil, "", fmt.Errorf("kubeconfig: %w", err)
		}
		found = true
		file.Close() //nolint:errcheck // The file was opened only to check that it is readable.
	}
	if !found {
		return nil, "", fmt.Errorf("kubeconfig: none of the files in %s exist", list)
	}
	file, err := (&clientcmd.ClientConfigLoadingRules{Precedence: paths}).Load()
	if err != nil {
		// The parser's error is dropped because it may quote the file's contents.
		return nil, "", fmt.Errorf("kubeconfig %s: not a valid kubeconfig", list)
	}
	if context != "" && file.Contexts[context] == nil {
		return nil, "", fmt.Errorf("kubeconfig %s: context %q does not exist", list, context)
	}
	file.CurrentContext = cmp.Or(context, file.CurrentContext)
	config, err := restConfig(file)
	if err == nil && config.AuthProvider != nil {
		err = installAuthProvider(config, file)
	}
	if err != nil {
		return nil, "", fmt.Errorf("kubeconfig %s: %w", list, err)
	}
	return config, file.CurrentContext, nil
}

// DescribeContext returns the context and the server of an operator's kubeconfig. Both are empty for any other identity.
func (c Access) DescribeContext() (name, server string) {
	if !c.IsOperator || c.Transport != nil {
		return "", ""
	}
	config, name, err := readOperatorKubeconfig(c.Kubeconfig, c.Context)
	if err != nil {
		return "", ""
	}
	return name, sanitize.URL(config.Host, "")
}
