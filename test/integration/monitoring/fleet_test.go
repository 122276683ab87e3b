package monitoring

import (
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// fleet is a repository with one Pod.
type fleet struct{ *gittest.Repo }

func newFleet(t testing.TB) fleet {
	t.Helper()
	f := fleet{gittest.New(t)}
	f.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n")
	f.Write("pods/kustomization.yaml", "resources: [pod.yaml]\n")
	f.push("one")
	return f
}

// push changes the Pod.
func (f fleet) push(version string) {
	f.T.Helper()
	f.Write("pods/pod.yaml", `
apiVersion: v1
kind: Pod
metadata: {name: a, namespace: kube-system}
spec: {containers: [{name: a, image: "example.com/a:`+version+`"}]}
`)
	f.CommitAll(version)
}
