//go:build bench

package bench

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkConfigMaps compares a fleet of 1,000 nodes at 200 sites, each with a ConfigMap of its own, with one whose Pods mount a folder of their node instead: by the
// processor time that it takes to check the whole repository, and to render one node.
func BenchmarkConfigMaps(b *testing.B) {
	with, without := newSitesWithFiles(b, true), newSitesWithFiles(b, false)
	for _, of := range []struct {
		name  string
		most  int // rounds
		words func(folder string) []string
	}{
		{"validate", 3, func(folder string) []string { return []string{"validate", folder, "--nodes", folder + "/nodes.yaml"} }}, // most of a minute each
		{"render", 100, func(folder string) []string { return []string{"render", folder, "--node", siteNode} }},
	} {
		b.Run(of.name, func(b *testing.B) {
			defer func(all int) { *rounds = all }(*rounds)
			*rounds = min(*rounds, of.most)
			measured := func(m *manyOverlays) func() turn {
				return func() turn {
					c := command(perch, of.words(m.Dir)...)
					run(b, c)
					return turn{"cpu-ms": milliseconds(used(c))}
				}
			}
			ones, others := alternate(func(int) {}, measured(with), measured(without))
			with, without := ones["cpu-ms"], others["cpu-ms"]
			say(b, "%.0f ms of processor time with ConfigMaps, %.0f ms without, ratio %s", with.median(), without.median(), with.over(without).spread())
			report(b, map[string]float64{"with-cpu-ms": with.median(), "without-cpu-ms": without.median(), "ratio": with.over(without).median()})
		})
	}
}

func newSitesWithFiles(b testing.TB, configMaps bool) *manyOverlays {
	b.Helper()
	const sites, each = 200, 5
	m := newManyOverlays(b, sites, true)
	inventory := "apiVersion: perch/v1alpha1\nkind: Inventory\nnodes:\n"
	for site := range sites {
		for node := range each {
			inventory += fmt.Sprintf("- name: site-%04d-cp-%d\n", site, node+1)
		}
		volume, generator := "hostPath: {path: /etc/site}", ""
		if configMaps {
			volume = "configMap: {name: site}"
			generator = "configMapGenerator: [{name: site, namespace: kube-system, files: [site.conf]}]\n"
			m.Write(siteFolder(site)+"/site.conf", strings.Repeat(fmt.Sprintf("address %04d\n", site), 100))
		}
		m.Write(siteFolder(site)+"/kustomization.yaml", fmt.Sprintf(siteKustomization, "v1.37.2")+generator)
		m.Write(siteFolder(site)+"/etcd.yaml", fmt.Sprintf(sitePatch, site)+fmt.Sprintf(siteFiles, volume))
	}
	m.Write("nodes.yaml", inventory)
	return m
}

const siteFiles = `spec:
  containers: [{name: etcd, volumeMounts: [{name: site, mountPath: /etc/site, readOnly: true}]}]
  volumes: [{name: site, %s}]
`
