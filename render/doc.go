// Package render turns overlays into validated Pod manifests. The same input always produces the same bytes.
//
// Rendering is hermetic. kustomize runs in memory on the files that the overlays refer to, all of which must be inside
// the tree. It has no access to the network, plugins, the environment or other files, and files that the overlays do
// not need are never read. Each Pod is then validated with the kubelet's rules and some stricter ones; see package
// podcheck.
//
// Node variables are substituted after kustomize has run and before validation; see OverlaysWithVariables.
//
// kustomize merges lists based on its built-in Kubernetes 1.21 schema. A strategic merge patch therefore replaces newer
// list fields that kubectl would merge.
package render
