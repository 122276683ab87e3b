package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// EndpointName is the host of the control-plane endpoint of a stacked Installation. Its control-plane nodes resolve it to the load
// balancer. Its workers do not know it, so that they can point it to a proxy of their own.
const EndpointName = "api.example.com"

// StartStacked runs a cluster whose control-plane nodes have etcd too, and returns once it serves. perch is installed, but not set up.
func StartStacked(ctx context.Context, t testing.TB, perch string, nodes int) *Installation {
	t.Helper()
	e := newInstallation(t, ExternalOptions{Perch: perch})
	e.runSteps(ctx, func(ctx context.Context) error { return e.startStackedHosts(ctx, nodes) }, e.startStackedControlPlane)
	e.Say("%d control-plane nodes serve", nodes)
	return e
}

func (e *Installation) startStackedHosts(ctx context.Context, count int) (err error) {
	if e.Switch, err = node.NewSwitch(ctx); err != nil {
		return err
	}
	var backends []string
	for i, name := range Names[:count] {
		h, err := node.NewHost(ctx, node.Options{Name: name, Member: &node.Membership{Switch: e.Switch, IP: e.address(i)}}, e.topology.Perch)
		if err != nil {
			return err
		}
		e.ControlPlanes = append(e.ControlPlanes, h)
		backends = append(backends, h.IP+":6443")
		if _, err := h.Shell(ctx, "echo "+e.Switch.IP+" "+EndpointName+" >> /etc/hosts"); err != nil {
			return err
		}
	}
	e.URL = "https://" + e.Switch.IP + ":6443"
	e.Balancer, err = startBalancer(e.Switch.IP+":6443", backends)
	return err
}

func (e *Installation) startStackedControlPlane(ctx context.Context) error {
	return e.initAndJoin(ctx, "", fmt.Sprintf(`controlPlaneEndpoint: %s:6443
apiServer: {certSANs: [%s], extraArgs: [{name: shutdown-watch-termination-grace-period, value: 2s}]}
`, EndpointName, e.Switch.IP)+describeLocalEtcd())
}

// describeLocalEtcd returns the part of the ClusterConfiguration for a stacked etcd. The timeouts are doubled, because the members
// share one machine.
func describeLocalEtcd() string {
	_, tag, _ := strings.Cut(node.Etcd36, ":")
	return `etcd: {local: {imageTag: ` + tag + `, extraArgs: [{name: heartbeat-interval, value: "200"}, {name: election-timeout, value: "2000"}]}}` + "\n"
}

// initAndJoin runs kubeadm on each control-plane node, after the commands in prepare. settings continues the ClusterConfiguration.
func (e *Installation) initAndJoin(ctx context.Context, prepare, settings string) error {
	if err := e.initFirstNode(ctx, prepare, settings); err != nil {
		return err
	}
	joinCommand := "$(cat " + e.ControlPlanes[0].Path("/var/lib/join-command") + ") --skip-phases=preflight"
	for _, h := range e.ControlPlanes[1:] {
		if _, err := h.Shell(ctx, prepare+joinCommand); err != nil {
			return err
		}
	}
	return nil
}

// initFirstNode runs kubeadm init, and creates the administrator's client.
func (e *Installation) initFirstNode(ctx context.Context, prepare, settings string) error {
	first := e.ControlPlanes[0]
	e.Kubeconfig = filepath.Join(e.logs, "admin.conf")
	_, err := first.Shell(ctx, prepare+WriteCommand("init.yaml", describeKubeadm(first)+settings+"---\n"+kubeletHeader+node.SharedKubeletSettings())+`
kubeadm init --config init.yaml --upload-certs --skip-phases=preflight,addon | tee init.log
kubeadm token create --print-join-command --certificate-key "$(grep -xE '[0-9a-f]{64}' init.log)" > /var/lib/join-command
sed s/`+EndpointName+"/"+e.Switch.IP+"/ /etc/kubernetes/admin.conf | install -m 600 /dev/stdin "+e.Kubeconfig)
	if err != nil {
		return err
	}
	e.admin, err = newAdmin(e.URL, e.Kubeconfig)
	return err
}

// AddWorker starts a machine with a generated name and the image of haproxy. It returns the command with which that can join.
func (e *Installation) AddWorker(ctx context.Context) (worker *node.Host, joinCommand string, err error) {
	const firstAddress = 31
	membership := &node.Membership{Switch: e.Switch, IP: e.Switch.Address(firstAddress + len(e.Workers)), PodSubnet: podSubnet(len(e.ControlPlanes) + len(e.Workers))}
	worker, err = node.NewHost(ctx, node.Options{Name: "auto-" + strings.ToLower(rand.Text()[:5]), Member: membership}, e.topology.Perch)
	if err != nil {
		return nil, "", err
	}
	e.Workers = append(e.Workers, worker)
	joinCommand, err = e.ControlPlanes[0].Shell(ctx, "kubeadm token create --print-join-command 2> /dev/null")
	return worker, strings.TrimSpace(joinCommand) + " --skip-phases=preflight", err
}
