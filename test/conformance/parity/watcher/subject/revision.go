package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

var names = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "proxy", "web"}

// revision changes the confirmed set at random: images change, Pods come and go, some images are bad.
func revision(random *rand.Rand, store *state.Store) (state.Revision, error) {
	images := map[string]string{}
	if confirmed := store.State().Confirmed; confirmed != nil {
		found, err := store.Load(confirmed.Digest)
		if err != nil {
			return state.Revision{}, err
		}
		for _, manifest := range found.Manifests {
			images[manifest.Name] = manifest.Pod.Spec.Containers[0].Image
		}
	}
	first := len(images) == 0
	for range 1 + random.IntN(3) {
		name := names[random.IntN(len(names))]
		switch chance := random.IntN(10); {
		case chance < 2 && len(images) > 1:
			delete(images, name)
		case chance == 2 && !first:
			images[name] = name + ":bad"
		default:
			images[name] = fmt.Sprintf("%s:%d", name, random.IntN(1000))
		}
	}
	if len(images) == 0 {
		images["etcd"] = "etcd:0"
	}
	return build(images, random.Uint64())
}

func build(images map[string]string, commit uint64) (state.Revision, error) {
	r := state.Revision{Source: state.SourceGit, Origin: state.Origin{Commit: fmt.Sprintf("%040x", commit), Subject: "random"}}
	for name, image := range images {
		manifest, err := render.Parse(name+".yaml", []byte(pod(name, image)))
		if err != nil {
			return r, err
		}
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r, nil
}

// pod is a manifest that is large enough for a half of it to be a half.
func pod(name, image string) string {
	args := strings.Repeat("    - --some-flag=with-some-value-of-its-own\n", 10)
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata:\n  name: %s\n  namespace: kube-system\n  labels: {component: %s}\n"+
		"spec:\n  hostNetwork: true\n  containers:\n  - name: main\n    image: %s\n    args:\n%s", name, name, image, args)
}
