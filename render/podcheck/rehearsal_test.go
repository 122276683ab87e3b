package podcheck

import (
	"strings"
	"testing"
)

const podWithFlags = `apiVersion: v1
kind: Pod
metadata:
  name: kube-apiserver
  namespace: kube-system
spec:
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.37.2
    command:
    - kube-apiserver
    - --client-ca-file=/pki/ca.crt
    - --etcd-prefix=/registry
    - --audit-log-path=/dev/stdout
    - --audit-policy-file=/pki-2/policy.yaml
    args: [--encryption-provider-config, /pki/../encryption.yaml]
    volumeMounts: [{name: pki, mountPath: /pki/}]
  volumes: [{name: pki, hostPath: {path: /etc/kubernetes/pki}}]
`

func TestFindUnmountedFiles_NamesTheFlagAndItsField(t *testing.T) {
	pod, err := Check([]byte(podWithFlags), "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, warning := range FindUnmountedFiles(pod) {
		flag, _, _ := strings.Cut(warning.Message, " ")
		got = append(got, warning.Field+" "+flag)
	}
	const want = "spec.containers[0].command[4] --audit-policy-file, spec.containers[0].args[0] --encryption-provider-config"
	if strings.Join(got, ", ") != want {
		t.Errorf("warnings = %q, want %s", got, want)
	}
}

func TestCheck_RejectsACheckCommandThatNeedsAShell(t *testing.T) {
	text := strings.Replace(podWithFlags, "spec:", "  annotations:\n    perch/check-command: a && b\nspec:", 1)
	if _, err := Check([]byte(text), "cp-1"); err == nil || !strings.Contains(err.Error(), "line 7") || !strings.Contains(err.Error(), "sh -c") {
		t.Errorf("Check() = %v, want an error with the line and a hint", err)
	}
}
