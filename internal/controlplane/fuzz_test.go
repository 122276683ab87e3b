package controlplane

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Whoever can push writes these texts: none may stop the agent, or keep it busy.
func FuzzOf(f *testing.F) {
	for _, script := range []string{withCare, withLog, `sh -c "$A"; eval "$A$A"`, "a() { exec etcd \"$@\"; }; a ${A:-b} $((1+A)) ${A//x/y} `c`", "cat <<E\n$A\nE\nexec env -u A B=$A timeout -k 1 2 kube-apiserver --v $A"} {
		f.Add(script, script)
	}
	f.Fuzz(func(t *testing.T, script, variable string) {
		begun := time.Now()
		for _, c := range Detect(&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Command: []string{"sh", "-c", script, "$(A)"}, Env: []corev1.EnvVar{{Name: "A", Value: variable}}}}}}) {
			if !IsComponentName(c.Name) {
				t.Errorf("found %q", c.Name)
			}
		}
		if took := time.Since(begun); took > 5*time.Second {
			t.Errorf("it took %s", took)
		}
	})
}
