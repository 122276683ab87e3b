package fakes

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/render"
)

// This file says how the Pods are: which content runs, who answers at its port, and who is ready.

// Runs returns the Pod of a file as its container is, and why that has not come up, if it has not. What it needs besides does not count.
func (k *Kubelet) Runs(file string) (render.Manifest, error) {
	k.mutex.Lock()
	k.observe()
	p, leaving, broken := k.pods[file], k.leaving, time.Now().Before(k.broken) && (k.brokenFile == "" || k.brokenFile == file)
	k.mutex.Unlock()
	switch {
	case p == nil:
		return render.Manifest{}, fmt.Errorf("%s has no Pod", file)
	case broken:
		return p.runs(), errBroken
	case leaving:
		return p.runs(), errLeaving
	}
	return p.runs(), p.up()
}

// runs is what its container was made of, with the stamp that the Pod has now.
func (p *pod) runs() render.Manifest {
	made := p.made
	made.Stamp = p.Stamp
	return made
}

// Serves returns why nobody answers at the port of a Pod, or nil. One that is being replaced does for another moment, and others take it for healthy.
func (k *Kubelet) Serves(file string) error {
	_, err := k.Runs(file)
	if err == nil || errors.Is(err, errBroken) || errors.Is(err, errLeaving) {
		return err
	}
	k.mutex.Lock()
	defer k.mutex.Unlock()
	if p := k.pods[file]; p != nil && time.Now().Before(p.serves) {
		return nil
	}
	return err
}

func (p *pod) up() error {
	takes, how := starting, ""
	container := p.made.Pod.Spec.Containers[0]
	for _, variable := range container.Env {
		if variable.Name == Behaves {
			how = variable.Value
		}
	}
	if host, _, _ := strings.Cut(container.Image, "."); how == "" {
		_, how, _ = strings.Cut(host, "-")
	}
	if how == "slow" {
		takes = slowly
	}
	if p.refused || how == "bad" || time.Now().Before(p.started.Add(takes)) {
		return fmt.Errorf("the Pod %s is not ready", p)
	}
	return nil
}

// Healthy returns why the Pod of a file is not ready, or nil.
func (k *Kubelet) Healthy(file string) error {
	manifest, err := k.Runs(file)
	if err == nil && k.Needs != nil {
		err = k.Needs(manifest)
	}
	return err
}
