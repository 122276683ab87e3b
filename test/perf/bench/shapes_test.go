//go:build bench

package bench

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// repositoryShape is a way to lay out a fleet with one overlay for each site.
type repositoryShape struct {
	name         string
	nodesPerSite int
	// changesOneSite is true if the second commit changes only the first site. Otherwise it changes all of them.
	changesOneSite bool
	// writeSite writes the files of a site, for a tag of the Kubernetes images.
	writeSite func(r *gittest.Repo, site int, tag string)
}

var repositoryShapes = []repositoryShape{
	{name: "merge-patches", nodesPerSite: 1, writeSite: writeMergePatchSite},
	// kubectl is fastest without strategic merge patches, because it does not load its schema.
	{name: "json-patches", nodesPerSite: 1, changesOneSite: true, writeSite: writeJSONPatchSite},
	{name: "copies", nodesPerSite: 1, writeSite: writeCopiedSite},
	{name: "layers", nodesPerSite: 3, writeSite: writeLayeredSite},
}

// newShapedRepository returns a repository with two commits, of which the second upgrades Kubernetes.
func newShapedRepository(b testing.TB, shape repositoryShape, sites int) *gittest.Repo {
	b.Helper()
	r := newRepository(b)
	var overlays, nodes strings.Builder
	for site := range sites {
		shape.writeSite(r, site, "v1.37.2")
		fmt.Fprintf(&overlays, "- {path: %s, nodeNames: [site-%04d-*]}\n", siteFolder(site), site)
		for node := range shape.nodesPerSite {
			fmt.Fprintf(&nodes, "- {name: site-%04d-cp-%d, vars: {ip: 10.%d.%d.%[2]d}}\n", site, node+1, site/256, site%256)
		}
	}
	r.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n"+overlays.String()+"nodes:\n"+nodes.String())
	r.CommitAll("Add all sites")
	if shape.changesOneSite {
		sites = 1
	}
	for site := range sites {
		shape.writeSite(r, site, "v1.37.3")
	}
	r.CommitAll("Upgrade Kubernetes")
	return r
}

// writeMergePatchSite writes an overlay that patches one Pod of the base.
func writeMergePatchSite(r *gittest.Repo, site int, tag string) {
	(&manyOverlays{Repo: r}).site(site, tag)
}

// writeJSONPatchSite writes an overlay that adds flags to two Pods of the base.
func writeJSONPatchSite(r *gittest.Repo, site int, tag string) {
	r.Write(siteFolder(site)+"/kustomization.yaml", "resources: [../../base]\n"+formatImages(tag)+"patches:\n"+
		formatFlagPatch("kube-apiserver", fmt.Sprintf("--max-requests-inflight=%d", 400+site))+
		formatFlagPatch("kube-controller-manager", fmt.Sprintf("--kube-api-qps=%d", 20+site)))
}

// writeCopiedSite writes an overlay with its own manifests, so that it shares no file and no Pod with another site.
func writeCopiedSite(r *gittest.Repo, site int, tag string) {
	files := []string{"etcd.yaml", "kube-apiserver.yaml", "kube-controller-manager.yaml", "kube-scheduler.yaml"}
	for _, file := range files {
		manifest, err := fs.ReadFile(os.DirFS(r.Dir), "base/"+file)
		if err != nil {
			r.T.Fatal(err)
		}
		r.Write(siteFolder(site)+"/"+file, strings.ReplaceAll(string(manifest), "/etc/kubernetes/", fmt.Sprintf("/etc/site-%d/", site)))
	}
	r.Write(siteFolder(site)+"/kustomization.yaml", "resources: ["+strings.Join(files, ", ")+"]\n"+formatImages(tag))
}

// writeLayeredSite writes an overlay on one of five regions, which include components and a ConfigMap. Two of its Pods differ
// between its nodes.
func writeLayeredSite(r *gittest.Repo, site int, tag string) {
	const component = "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\n"
	r.Write("components/version/kustomization.yaml", component+formatImages(tag))
	r.Write("components/audit/kustomization.yaml", component+
		"configMapGenerator: [{name: audit, namespace: kube-system, files: [policy.yaml]}]\npatches:\n- path: mount.yaml\n"+
		formatFlagPatch("kube-apiserver", "--audit-policy-file=/etc/audit/policy.yaml")+
		formatFlagPatch("kube-apiserver", "--audit-log-path=-"))
	r.Write("components/audit/policy.yaml", "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n")
	r.Write("components/audit/mount.yaml", auditMountPatch)
	region := fmt.Sprintf("region-%d", site%5)
	r.Write(region+"/kustomization.yaml",
		"resources: [../base]\ncomponents: [../components/version, ../components/audit]\nlabels: [{pairs: {region: "+region+"}}]\n")
	r.Write(siteFolder(site)+"/kustomization.yaml", "resources: [../../"+region+"]\npatches:\n- path: etcd.yaml\n"+
		formatFlagPatch("kube-apiserver", "--bind-address=${node.ip}"))
	r.Write(siteFolder(site)+"/etcd.yaml", fmt.Sprintf(sitePatch, site)+
		`spec: {containers: [{name: etcd, env: [{name: NODE_IP, value: "${node.ip}"}]}]}`+"\n")
}

const auditMountPatch = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  containers: [{name: kube-apiserver, volumeMounts: [{name: audit, mountPath: /etc/audit, readOnly: true}]}]
  volumes: [{name: audit, configMap: {name: audit}}]
`

func formatImages(tag string) string {
	return fmt.Sprintf(`images:
- {name: registry.k8s.io/etcd, newTag: 3.7.3-0}
- {name: registry.k8s.io/kube-apiserver, newTag: %[1]s}
- {name: registry.k8s.io/kube-controller-manager, newTag: %[1]s}
- {name: registry.k8s.io/kube-scheduler, newTag: %[1]s}
`, tag)
}

func formatFlagPatch(pod, flag string) string {
	return fmt.Sprintf("- target: {kind: Pod, name: %s}\n  patch: |\n    - {op: add, path: /spec/containers/0/command/-, value: %q}\n", pod, flag)
}
