//go:build stagingpins

// Package stagingpins keeps the Kubernetes staging modules that perch does not use in go.mod. It is never compiled.
//
// k8s.io/kubernetes requires its staging modules at v0.0.0, which does not exist. Unless go.mod requires a real version
// of each, `go list -m all` fails, and so do the editors and scanners that call it. `go mod tidy` removes a requirement
// that no package imports, and a replace directive would break `go install` (https://go.dev/ref/mod#go-install).
package stagingpins

import (
	_ "k8s.io/cli-runtime"
	_ "k8s.io/cloud-provider/names"
	_ "k8s.io/cluster-bootstrap"
	_ "k8s.io/cri-streaming"
	_ "k8s.io/csi-translation-lib"
	_ "k8s.io/dynamic-resource-allocation"
	_ "k8s.io/endpointslice/trafficdist"
	_ "k8s.io/externaljwt"
	_ "k8s.io/kube-aggregator/pkg/apis/apiregistration"
	_ "k8s.io/kube-controller-manager"
	_ "k8s.io/kube-proxy"
	_ "k8s.io/kube-scheduler"
	_ "k8s.io/kubectl"
	_ "k8s.io/metrics"
	_ "k8s.io/mount-utils"
	_ "k8s.io/pod-security-admission"
	_ "k8s.io/sample-apiserver/pkg/apis/wardle"
)
