package scaffold

import "github.com/perch-gitops/perch/nodeselect"

const fleetFileForAllNodes = `apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: base
  nodeNames: ["*"]
nodes: []
`

// NewEmpty returns a repository whose base applies to every node, and has no Pod.
func NewEmpty() Repository {
	r := newRepository(newLayer(nil), nodeselect.Node{})
	r.putFile(nodeselect.File, []byte(fleetFileForAllNodes))
	r.putFile(baseFile, []byte(kustomizeHeader+"namespace: kube-system\nresources: []\n"))
	r.newPaths = []string{nodeselect.File, baseDir}
	return r
}
