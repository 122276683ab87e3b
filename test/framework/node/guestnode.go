package node

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// unitsOfGuest are the services that run a node's programs.
//
//go:embed guest
var unitsOfGuest embed.FS

// ofGuest are the programs that a guest sees under /usr/bin.
func (p programs) ofGuest() []string {
	at := filepath.Dir(p.containerd())
	return []string{p.kubelet(NewestKubelet), p.containerd(), p.ctr(), filepath.Join(at, "containerd-shim-runc-v2")}
}

// layOutGuest puts a node's configuration into the folder of a guest that is still to boot, where kubeadm would put it.
func layOutGuest(p programs, dir string) (*Node, error) {
	n := &Node{
		Name: "perch-1", IP: guestIP, Ports: KubeadmPorts(), Standalone: true,
		Dir: "/srv/node", ManifestDir: "/etc/kubernetes/manifests", RootDir: "/var/lib/kubelet", PKI: "/etc/kubernetes/pki",
		KubeletConfig: "/var/lib/kubelet/config.yaml", KubeadmFlags: "/var/lib/kubelet/kubeadm-flags.env",
		CRIEndpoint: "unix:///run/containerd/containerd.sock", HealthzURL: "http://127.0.0.1:10248/healthz",
		KubeletClientCert: "/etc/kubernetes/pki/apiserver-kubelet-client.crt", KubeletClientKey: "/etc/kubernetes/pki/apiserver-kubelet-client.key",
		programs: p, options: Options{Kubelet: NewestKubelet}, inGuest: true, root: dir,
	}
	if err := n.writeFiles(); err != nil {
		return nil, err
	}
	if err := n.makeKubeletClient(); err != nil {
		return nil, err
	}
	return n, n.writeServices()
}

func (n *Node) writeServices() error {
	for _, dir := range []string{"/etc/containerd", "/etc/systemd/system.conf.d"} {
		if err := os.MkdirAll(n.At(dir), 0o755); err != nil {
			return err
		}
	}
	if err := n.writeTemplate("/etc/containerd/config.toml", containerdConfig); err != nil {
		return err
	}
	hosts := "127.0.0.1 localhost\n" + n.IP + " " + n.Name + "\n"
	files := map[string]string{"/etc/hosts": hosts, "/etc/hostname": n.Name + "\n"}
	wants := "/etc/systemd/system/multi-user.target.wants"
	for name, to := range map[string]string{
		"containerd.service": "/etc/systemd/system/containerd.service", "kubelet.service": "/etc/systemd/system/kubelet.service",
		"own-the-machine.sh": "/usr/local/sbin/own-the-machine", "shutdown.conf": "/etc/systemd/system.conf.d/shutdown.conf",
	} {
		text, err := unitsOfGuest.ReadFile("guest/" + name)
		if err != nil {
			return err
		}
		files[to] = string(text)
		if strings.HasSuffix(to, ".service") {
			if err := os.Symlink(to, n.At(filepath.Join(wants, name))); err != nil {
				return err
			}
		}
	}
	for path, text := range files {
		mode := fs.FileMode(0o644)
		if filepath.Base(filepath.Dir(path)) == "sbin" {
			mode = 0o755
		}
		if err := os.WriteFile(n.At(path), []byte(text), mode); err != nil {
			return err
		}
	}
	return nil
}

// initOf finds the first process of the guest that a systemd-nspawn runs: the child of it that is the first of its namespace.
func initOf(nspawn int) (int, error) {
	found, err := filepath.Glob("/proc/[0-9]*/status")
	if err != nil {
		return 0, err
	}
	parent := "\nPPid:\t" + strconv.Itoa(nspawn) + "\n"
	for _, file := range found {
		text, _ := os.ReadFile(file) // it may have ended
		if status := string(text); strings.Contains(status, parent) {
			_, ids, _ := strings.Cut(status, "\nNSpid:\t")
			ids, _, _ = strings.Cut(ids, "\n")
			if strings.HasSuffix(ids, "\t1") {
				return strconv.Atoi(filepath.Base(filepath.Dir(file)))
			}
		}
	}
	return 0, fmt.Errorf("systemd-nspawn (process %d) has not started the guest yet", nspawn)
}

func (g *Guest) awaitRuntime(ctx context.Context) error {
	if err := g.machine.await(ctx, time.Minute, g.criReady); err != nil {
		return fmt.Errorf("start containerd in the guest: %w", err)
	}
	return nil
}

// AwaitKubelet returns when the kubelet in the guest is healthy.
func (g *Guest) AwaitKubelet(ctx context.Context) error {
	client := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: g.network.dial}}
	healthz := func(ctx context.Context) error { return get(ctx, client, g.HealthzURL) }
	if err := g.machine.await(ctx, time.Minute, healthz); err != nil {
		return fmt.Errorf("start the kubelet in the guest: %w", err)
	}
	return nil
}
