package setup

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/renewal"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file sets up the two kinds of machine in a cluster with an external etcd.

func listInstalled(c config.AgentConfiguration) render.Manifests {
	scan, _ := manifestdir.New(c.Kubelet.StaticPodPath).Scan() // The checks report an unreadable directory.
	return scan.Pods()
}

// detectEtcdImage returns the setting etcd.image, if the node needs and lacks it. kubeadm keeps the image of etcd beside that of the
// API server, and the tag of a release ends in "-0" (cmd/kubeadm/app/images, GetEtcdImage).
func detectEtcdImage(ctx context.Context, c config.AgentConfiguration) []setting {
	installed, client := listInstalled(c), c.NewEtcd(etcd.Config{})
	if c.Etcd.Image != "" || client == nil || !etcd.IsExternal(installed) {
		return nil
	}
	status, err := client.NodeStatus(ctx, installed, volumes.New(c.State.Volumes))
	if err != nil {
		return nil // The checks report both this and the missing image.
	}
	_, server, _ := controlplane.FindAmong(installed.ListPods(), controlplane.APIServer)
	repository := server.Container.Image[:strings.LastIndex(server.Container.Image, "/")+1]
	return []setting{newSetting("etcd.image", repository+"etcd:"+status.Source().Version+"-0")}
}

// noteExternalEtcd tells the operator what such a machine lacks.
func (r *runner) noteExternalEtcd(c config.AgentConfiguration, isNew bool) {
	installed := listInstalled(c)
	isHost := controlplane.IsEtcdHost(installed.ListPods())
	if !isHost && !etcd.IsExternal(installed) {
		return
	}
	if isHost && isNew && !c.Kubernetes.IsEnabled() && detectIdentity(c) == nil {
		r.report.Notes = append(r.report.Notes, "this etcd host takes no rollout slots: etcd keeps its quorum, but every host tries a bad commit, "+
			"and pauses, barriers and `perch fleet status` do not cover it; to change that, join it as a Node, as docs/external-etcd.md describes")
	}
	var renewed, others []string
	if r.canRenew {
		renewed = renewal.ListRenewableFiles(isHost)
	}
	for _, certificate := range certificates.Find(installed) {
		if !certificate.IsCA && !certificate.NotAfter.IsZero() && !slices.Contains(renewed, certificate.File) {
			others = append(others, certificate.File+" (until "+certificate.NotAfter.UTC().Format(time.DateOnly)+")")
		}
	}
	if len(others) > 0 {
		r.report.Notes = append(r.report.Notes, "perch does not renew "+strings.Join(others, ", ")+"; see docs/external-etcd.md")
	}
}
