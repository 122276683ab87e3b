package controlplane

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestAFileOfTheContainerIsFoundOnTheHost(t *testing.T) {
	host := func(name, path string) corev1.Volume {
		return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: path}}}
	}
	made := corev1.Volume{Name: "made", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}
	of := &corev1.Pod{Spec: corev1.PodSpec{Volumes: []corev1.Volume{host("data", "/var/lib/etcd"), host("certs", "/host/pki"), made}}}
	c := corev1.Container{VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/"}, {Name: "certs", MountPath: "/pki/"}, {Name: "made", MountPath: "/pki/made"}}}
	for name, tt := range map[string]struct{ file, want, fails string }{
		"under a mount":          {file: "/pki/server.crt", want: "/host/pki/server.crt"},
		"deeper":                 {file: "/pki/a/../b/server.crt", want: "/host/pki/b/server.crt"},
		"under the shorter one":  {file: "/pkix/server.crt", want: "/var/lib/etcd/pkix/server.crt"},
		"the mount itself":       {file: "/pki", want: "/host/pki"},
		"on no folder of it":     {file: "/pki/made/server.crt", fails: "not a hostPath"},
		"relative":               {file: "server.crt", fails: "not an absolute path"},
		"not given":              {file: "", fails: "not set"},
		"with a kubelet's value": {file: "/pki/$(NODE).crt", fails: "only the kubelet can resolve"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := HostFile(of, c, tt.file)
			if got != tt.want || (err != nil) != (tt.fails != "") || err != nil && !strings.Contains(err.Error(), tt.fails) {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
	c.VolumeMounts = []corev1.VolumeMount{{Name: "certs", MountPath: "/pki", SubPath: "etcd"}}
	if got, err := HostFile(of, c, "/pki/ca.crt"); got != "/host/pki/etcd/ca.crt" || err != nil {
		t.Errorf("with a subPath: %q, %v", got, err)
	}
	if got, err := HostFile(of, c, "/else/ca.crt"); err == nil {
		t.Errorf("outside of all mounts: %q", got)
	}
}

// What is no part of a control plane has flags, too.
func TestSettingsOfAnyProgram(t *testing.T) {
	p := pod(t, "", `{name: a, image: x, command: [/proxy-server], args: [--server_cert=/a.crt], env: [{name: KUBECONFIG, value: /admin.conf}]}`)
	all := ParseSettings(p.Spec.Containers[0]).All()
	if all["server-cert"] != "/a.crt" || all["kubeconfig"] != "/admin.conf" {
		t.Errorf("got %q", all)
	}
}
