package renewal

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// fallbackMessage is how kubeadm reports that it ignores the cluster's configuration (getInternalCfg in its package cmd).
const fallbackMessage = "Falling back to default configuration"

// noisePattern matches klog's lines, whose times would make each failure a new warning, and kubeadm's advice on verbosity.
var noisePattern = regexp.MustCompile(`(?m)^([IWE]\d{4} |To see the stack trace).*$`)

// runKubeadm renews one credential, and reports whether kubeadm has fallen back to its defaults. `kubeadm certs renew all`
// would also replace the certificates of other CAs, which the API server serves before they can be restored.
func runKubeadm(ctx context.Context, o Options, c credential) (usedDefaults bool, err error) {
	// kubeadm ignores --cert-dir if it has a configuration file.
	args := []string{"certs", "renew", c.name, "--cert-dir=" + o.CertificateDir}
	if o.KubeadmConfig != "" {
		args = append(args, "--config="+o.KubeadmConfig)
	}
	kubeadm := exec.CommandContext(ctx, "kubeadm", args...) //nolint:gosec // The operator's paths are single arguments.
	var stdout, stderr strings.Builder
	kubeadm.Stdout = &stdout
	kubeadm.Stderr = &stderr
	kubeadm.WaitDelay = time.Second
	if err = kubeadm.Run(); err != nil {
		output := sanitize.OneLine(noisePattern.ReplaceAllString(stderr.String(), ""))
		err = fmt.Errorf("kubeadm certs renew: %w", err)
		if output != "" {
			err = fmt.Errorf("%w: %s", err, output)
		}
	}
	return strings.Contains(stdout.String()+stderr.String(), fallbackMessage), err
}
