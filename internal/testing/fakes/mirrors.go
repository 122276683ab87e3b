package fakes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/render"
)

// This file has the Pods by which the API server shows those of the folder.

// When the kubelet makes a mirror Pod anew that somebody has deleted: with the next change of its manifest, if it has heard of the deletion by then, else when it
// looks at the Pod by itself.
const (
	hearing     = 300 * time.Millisecond
	byItselfFor = 90 * time.Second
)

// mirror is such a Pod.
type mirror struct {
	uid     string // empty: somebody has deleted it
	of      render.Manifest
	deleted time.Time
}

// mirrors gives a Pod its mirror. One that is updated in place keeps that of its earlier manifest.
func (k *Kubelet) mirrors(next, old *pod, now time.Time) {
	if old != nil && old.uid == next.uid && (old.mirror.uid != "" || now.Sub(old.mirror.deleted) < hearing) {
		next.mirror = old.mirror
		return
	}
	k.mirrored++
	next.mirror = mirror{uid: fmt.Sprint("mirror-", k.mirrored), of: next.Manifest}
}

// Mirrored is the manifest that the API server shows of a file's Pod; empty if it shows none.
func (k *Kubelet) Mirrored(file string) render.Manifest {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	return k.mirrorOf(file).of
}

// Renews reports whether a file may be written for the sake of its mirror Pod alone: who has deleted that has the kubelet look again for a moment, also if no API
// server says that there is another one. A slow disk makes the write late.
func (k *Kubelet) Renews(file string, late time.Duration) bool {
	k.mutex.Lock()
	defer k.mutex.Unlock()
	const moment = 31 * time.Second
	return k.mirrorOf(file).uid == "" || time.Since(k.unmirrored[file]) < moment+late
}

func (k *Kubelet) mirrorOf(file string) mirror {
	k.observe()
	p := k.pods[file]
	if p == nil {
		return mirror{}
	}
	if now := time.Now(); p.mirror.uid == "" && !k.off && now.Sub(p.mirror.deleted) > byItselfFor {
		k.mirrors(p, p, now)
	}
	return p.mirror
}

// Mirrors is rollout.Mirrors: what a kubelet's credential may do to its mirror Pods.
type Mirrors struct{ Of *Kubelet }

// Renewable is rollout.Mirrors.Renewable.
func (Mirrors) Renewable() error { return nil }

// Find is rollout.Mirrors.Find. An API server of the same machine has to answer for it.
func (m Mirrors) Find(_ context.Context, manifest render.Manifest) (uid, digest string, err error) {
	const apiServer = "kube-apiserver.yaml"
	if runs, _ := m.Of.Runs(apiServer); runs.Pod != nil && m.Of.Healthy(apiServer) != nil {
		return "", "", errors.New("the API server does not answer")
	}
	m.Of.mutex.Lock()
	defer m.Of.mutex.Unlock()
	found := m.Of.mirrorOf(manifest.File)
	if found.uid == "" {
		return "", "", errors.New("403 Forbidden")
	}
	return found.uid, found.of.Stamp.Digest, nil
}

// Delete is rollout.Mirrors.Delete.
func (m Mirrors) Delete(_ context.Context, manifest render.Manifest, uid string) error {
	m.Of.mutex.Lock()
	defer m.Of.mutex.Unlock()
	if m.Of.mirrorOf(manifest.File).uid == uid {
		m.Of.unmirrored[manifest.File] = time.Now()
		m.Of.pods[manifest.File].mirror = mirror{deleted: time.Now()}
	}
	return nil
}
