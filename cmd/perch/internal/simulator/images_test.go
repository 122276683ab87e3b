package simulator

import (
	"slices"
	"time"
)

// This file has the events and the invariant of the kubelet's image garbage collection.

// imageEvents occur in every third sequence.
var imageEvents = []happening{
	{what: "collect unused images", odds: 3, on: func(_ *world, n *simNode, _ event) { n.kubelet.CollectImages() }},
	{what: "collect unused images while the registry is down", odds: 2, on: func(_ *world, n *simNode, e event) {
		n.kubelet.CollectImages()
		n.kubelet.DisableRegistry(time.Duration(1+e.a%25) * time.Minute)
	}},
	{what: "collect unused images every minute", odds: 3, on: func(w *world, n *simNode, e event) {
		for minutes := range 1 + e.a%20 {
			w.later(time.Duration(minutes)*time.Minute, n.kubelet.CollectImages)
		}
	}},
}

// checkImagesOfWrite is called after an agent has written a manifest. No write replaces a working Pod with one whose
// images are missing, and a change that can be rolled back starts no such Pod at all.
func (n *simNode) checkImagesOfWrite(p *process) {
	// A stand-in starts whenever it is needed.
	late := slices.DeleteFunc(n.kubelet.TakeLatePulls(), func(file string) bool { return file == standInFile })
	change := p.state().InProgress
	wasCollectedDuringWrite := time.Since(n.kubelet.LastCollectionTime()) < n.drags("manifests/")+time.Second
	if change == nil || len(late) == 0 || wasCollectedDuringWrite {
		return
	}
	isRollback := change.IsRollingBack() || p.failing() != nil
	isUpdate := !isRollback && change.From.Digest != change.To.Digest
	mayLackRollbackTarget := change.From.Commit == "" || change.StuckReason != ""
	hasCollected := !n.kubelet.LastCollectionTime().IsZero()
	if n.wasWorking || isUpdate && !(mayLackRollbackTarget && hasCollected) {
		n.world.fault("pulled: node %s wrote %s before its images were on the node", n.name, late[0])
	}
}
