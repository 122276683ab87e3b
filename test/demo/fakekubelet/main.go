// Fakekubelet simulates a kubelet and a container runtime for test/demo.sh. It reads static Pod manifests and reports
// their status over the kubelet's Pods API and the CRI, but runs no containers.
//
// Usage:
//
//	fakekubelet DIR [NODE]
//
// It reads manifests from DIR/manifests, creates its sockets and container logs under DIR, and writes its healthz URL
// to DIR/healthz once it is ready. It prints a line for each Pod that it starts. NODE defaults to cp-1.
package main

import (
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

func main() {
	if len(os.Args) < 2 || len(os.Args) > 3 {
		log.Fatal("usage: fakekubelet DIR [NODE]")
	}
	// The agent runs the kubelet's executable with --version to check the version skew.
	if os.Args[1] == "--version" {
		fmt.Println(versionOutput)
		return
	}
	nodeName := "cp-1"
	if len(os.Args) == 3 {
		nodeName = os.Args[2]
	}
	log.Fatal(serve(os.Args[1], nodeName))
}

// serve runs the servers until one of them fails.
func serve(dir, nodeName string) error {
	node := &node{name: nodeName, manifestDir: filepath.Join(dir, "manifests"), started: map[string]*corev1.Pod{}, digests: map[string]string{}}
	if _, err := node.listPods(); err != nil { // This starts the Pods that exist already.
		return err
	}
	server := grpc.NewServer()
	podsv1alpha1.RegisterPodsServer(server, &podsServer{node: node})
	criv1.RegisterRuntimeServiceServer(server, &runtimeServer{node: node, logDir: dir})
	criv1.RegisterImageServiceServer(server, &imageServer{})

	if err := os.MkdirAll(filepath.Join(dir, "pods-api"), 0o700); err != nil {
		return err
	}
	pods, podsErr := net.Listen("unix", filepath.Join(dir, "pods-api", "pods-api.sock"))
	cri, criErr := net.Listen("unix", filepath.Join(dir, "cri.sock"))
	healthz, healthzErr := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(podsErr, criErr, healthzErr); err != nil {
		return err
	}
	url := fmt.Sprintf("http://%s/healthz", healthz.Addr())
	if err := os.WriteFile(filepath.Join(dir, "healthz"), []byte(url), 0o600); err != nil {
		return err
	}
	healthzServer := &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }),
		ReadHeaderTimeout: time.Minute,
	}
	failed := make(chan error, 3)
	go func() { failed <- server.Serve(pods) }()
	go func() { failed <- server.Serve(cri) }()
	go func() { failed <- healthzServer.Serve(healthz) }()
	return <-failed
}
