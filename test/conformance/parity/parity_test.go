// Package parity holds podcheck against the kubelet's own reader of files: podcheck accepts nothing that the kubelet refuses, or
// reads differently.
package parity

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/diff"
	kubetypes "k8s.io/kubernetes/pkg/kubelet/types"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/test/conformance/parity/filesource"
)

const (
	node    = "cp-1"
	atLeast = 300 // samples
)

func TestPodcheckAcceptsNothingThatTheKubeletRefusesOrReadsDifferently(t *testing.T) {
	samples := append(corpus(t), generated()...)
	says := ask(t, folder(t, samples), samples)
	agreed, stricter := 0, 0
	for i, s := range samples {
		t.Run(s.title, func(t *testing.T) {
			refusal, refused := says.refusals[fileName(i)]
			pod, err := podcheck.Check(s.data, node)
			if refused == s.kubelet {
				t.Errorf("the kubelet accepts: %t, %v", !refused, refusal)
			}
			if (err == nil) != s.podcheck {
				t.Errorf("podcheck accepts: %t, %v", err == nil, err)
			}
			switch {
			case err != nil && !errors.As(err, new(strictyaml.Problems)):
				t.Errorf("the error is a %T", err)
			case err != nil && refused, err == nil && !refused:
				agreed++
			case err != nil:
				stricter++
			}
			if err == nil && !refused {
				same(t, asKubelet(t, pod), says.pods[fullName(pod)])
			}
		})
	}
	t.Logf("%d samples: %d agree, %d stricter", len(samples), agreed, stricter)
	if len(samples) < atLeast || agreed+stricter != len(samples) {
		t.Errorf("%d samples, of which %d agree or are stricter; at least %d are wanted", len(samples), agreed+stricter, atLeast)
	}
	if accepted := len(samples) - len(says.refusals); accepted != len(says.pods) {
		t.Errorf("the kubelet refused all but %d files, and runs %d Pods: two samples have one name", accepted, len(says.pods))
	}
}

// What perch writes is not what was checked byte by byte: it has no comments and no nulls, and two annotations more.
func TestWhatPerchWritesIsReadAsWhatWasChecked(t *testing.T) {
	var written []sample
	var checked []*corev1.Pod
	samples := append(corpus(t), generated()...)
	folder(t, samples) // gives the names
	for _, s := range samples {
		pod, err := podcheck.Check(s.data, node)
		if err != nil {
			continue
		}
		manifest, err := render.Parse("pod.yaml", s.data)
		if err != nil {
			t.Errorf("%s: %v", s.title, err)
			continue
		}
		written = append(written, sample{title: s.title, data: manifest.Bytes(7)})
		pod.Annotations = withOurs(pod.Annotations, manifest.Digest)
		pod.Status = corev1.PodStatus{} // left out too: the kubelet makes its own
		checked = append(checked, pod)
	}
	says := ask(t, folder(t, written), written)
	for i, s := range written {
		t.Run(s.title, func(t *testing.T) {
			if err, refused := says.refusals[fileName(i)]; refused {
				t.Fatalf("the kubelet refuses what perch writes: %v\n%s", err, s.data)
			}
			same(t, asKubelet(t, checked[i]), says.pods[fullName(checked[i])])
		})
	}
}

func withOurs(annotations map[string]string, digest string) map[string]string {
	all := map[string]string{render.DigestAnnotation: digest, render.AttemptAnnotation: "7"}
	for key, value := range annotations {
		all[key] = value
	}
	return all
}

// answers are what the kubelet made of a folder.
type answers struct {
	refusals map[string]error       // by file
	pods     map[string]*corev1.Pod // by namespace and name, the node's name in it
}

// ask lets the kubelet's file source list a folder once.
func ask(t *testing.T, dir string, samples []sample) answers {
	t.Helper()
	says := answers{map[string]error{}, map[string]*corev1.Pod{}}
	var mutex sync.Mutex
	updates := filesource.Start(t.Context(), dir, node, time.Hour, func(file string, err error) {
		mutex.Lock()
		defer mutex.Unlock()
		says.refusals[file] = err
	})
	select {
	case update := <-updates:
		if update.Op != kubetypes.ADD {
			t.Fatalf("the kubelet's first update is %v", update.Op)
		}
		for _, pod := range update.Pods {
			says.pods[pod.Namespace+"/"+pod.Name] = pod
		}
	case <-time.After(time.Minute):
		t.Fatalf("the kubelet made nothing of %d files in a minute", len(samples))
	}
	mutex.Lock()
	defer mutex.Unlock()
	refusals := map[string]error{} // a copy: the source runs on
	for file, err := range says.refusals {
		if !strings.HasSuffix(file, ".yaml") {
			t.Errorf("the kubelet's file source fails: %s: %v", file, err)
		}
		refusals[file] = err
	}
	return answers{refusals, says.pods}
}

func same(t *testing.T, ours, kubelets *corev1.Pod) {
	t.Helper()
	if kubelets == nil {
		t.Fatal("the kubelet runs no Pod of this name")
	}
	kubelets = withoutKubelets(kubelets)
	if !apiequality.Semantic.DeepEqual(ours, kubelets) {
		t.Errorf("it is read differently (-podcheck +kubelet):\n%s", diff.Diff(ours, kubelets))
	}
}
