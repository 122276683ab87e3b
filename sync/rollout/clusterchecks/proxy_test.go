package clusterchecks_test

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

func TestChecker_RecognizesAProxyByItsHostFiles(t *testing.T) {
	const listen = "listen 127.0.0.1:6443;\n"
	const kubeconfig = "{contexts: [{name: c}], clusters: [{name: c, cluster: {server: 'https://localhost:6443'}}]}"
	for name, test := range map[string]struct {
		// By default, the Pod mounts a directory whose nginx.conf names the port.
		file, content, path, subPath  string
		kind                          corev1.HostPathType
		isRemote, hasPodNetwork, want bool
	}{
		"a directory":                   {want: true},
		"a single file":                 {path: "nginx.conf", want: true},
		"a subPath":                     {file: "a/nginx.conf", subPath: "a/nginx.conf", want: true},
		"an included file":              {file: "conf.d/api.conf", want: true},
		"an unreadable file":            {path: "loop", want: true},
		"a file that the sandbox hides": {path: "hidden", kind: corev1.HostPathFile, want: true},
		"a file that is to be created":  {path: "lock", kind: corev1.HostPathFileOrCreate},
		"a remote endpoint":             {isRemote: true},
		"the Pod network":               {hasPodNetwork: true},
		"another port":                  {content: "listen 16443;"},
		"a file deep in a mount":        {file: "manifests/proxy.yaml"},
		"a nested include":              {file: "a.d/b.d/api.conf"},
		"a log":                         {file: "error.log.1"},
		"a directory of logs":           {file: "log/messages", path: "log"},
		"a kubeconfig":                  {file: "kubelet.conf", content: kubeconfig},
		"a large file":                  {content: strings.Repeat(listen, 20_000)},
		"a database":                    {content: "\x00" + listen},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, cmp.Or(test.file, "nginx.conf"))
			store, err := state.OpenReadOnly(t.TempDir())
			// Not even root can read a link to itself.
			err = errors.Join(err, os.Symlink("loop", filepath.Join(dir, "loop")),
				os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(cmp.Or(test.content, listen)), 0o600))
			if err != nil {
				t.Fatal(err)
			}
			proxy, other := newPod(t, "app", ""), newPod(t, "app", "")
			spec := &proxy.Pod.Spec
			spec.HostNetwork = !test.hasPodNetwork
			spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "scratch"}, {Name: "config", SubPath: test.subPath}}
			spec.Volumes = []corev1.Volume{{Name: "scratch"}, {Name: "config"}, {Name: "unused"}}
			spec.Volumes[1].HostPath = &corev1.HostPathVolumeSource{Path: filepath.Join(dir, test.path), Type: &test.kind}
			spec.Volumes[2].HostPath = &corev1.HostPathVolumeSource{Path: file}
			endpoint := health.Endpoint{Endpoint: kubeapi.Endpoint{URL: "https://localhost:6443"}, IsNodeAddress: !test.isRemote}
			checker := clusterchecks.New(answeringEndpoint{endpoint: endpoint}, store, idleWaiter{}, logrus.New())

			for _, change := range []manifestdir.Change{{Old: proxy, New: other}, {Old: other, New: proxy}, {Old: proxy}} {
				required, err := checker.FindRequiredEndpoint(t.Context(), clusterchecks.Plan{Changes: []manifestdir.Change{change}})
				if err != nil || (required != nil) != test.want {
					t.Errorf("FindRequiredEndpoint() = %v, %v; want an endpoint: %t", required, err, test.want)
				}
			}
		})
	}
}
