package main

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

func TestSimulateProgram_ChecksArguments(t *testing.T) {
	for command, want := range map[string]string{
		"kube-scheduler --profiling=false --leader_elect -v=2 --kube-api-qps 80": "",
		"kube-scheduler --secure-port 10256":                                     portInUseOutput,
		"kube-scheduler --version --event-ttl=2h":                                "Error: unknown flag: --event-ttl",
		"kube-scheduler -profiling=false":                                        "Error: unknown shorthand flag: 'p' in -profiling=false",
		"kube-scheduler --version profiling":                                     `Error: "kube-scheduler" does not take any arguments, got ["profiling"]`,
		"kube-apiserver --version --event-ttl=2h":                                "Kubernetes v1.38.1",
		"/usr/local/bin/kube-apiserver --event-tll=2h":                           "Error: unknown flag: --event-tll",
		"kube-controller-manager --leader-elcet":                                 "Error: unknown flag: --leader-elcet",
		"other --anything":                                                       "",
	} {
		got := ""
		container := corev1.Container{Image: "example.com/program:v1.38.1", Command: strings.Fields(command)}
		if exit := simulateProgram(container, corev1.RestartPolicyAlways); exit != nil {
			got = exit.log
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func TestImageServer_HasEveryVersionOfKnownImages(t *testing.T) {
	for image, exists := range map[string]bool{
		"registry.k8s.io/kube-scheduler:v1.99.7": true,
		"registry.k8s.io/etcd:3.7.3-0":           true,
		"registry.k8s.io/kube-schedular:v1.37.2": false,
		"registry.k8s.oi/kube-scheduler:v1.37.2": false,
		"registry.k8s.io/kube-scheduler:1.37.2":  false,
		"registry.k8s.io/kube-scheduler:v1.37":   false,
	} {
		server := &imageServer{}
		spec := &criv1.ImageSpec{Image: image}
		response, err := server.ImageStatus(t.Context(), &criv1.ImageStatusRequest{Image: spec})
		if err != nil || (response.GetImage() != nil) != exists {
			t.Errorf("status of %s: got %v, %v", image, response, err)
		}
		if _, err := server.PullImage(t.Context(), &criv1.PullImageRequest{Image: spec}); (err == nil) != exists {
			t.Errorf("pull of %s: got %v", image, err)
		}
	}
}
