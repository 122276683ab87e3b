package join

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/localnet"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// RoleLabel is the label that kubeadm join gives to a control-plane node.
const RoleLabel = "node-role.kubernetes.io/control-plane"

// LoadCopiedConfig reads an agent configuration that was copied from another node, without the settings of the kubelet. It returns
// an error if the file names that other node, or if a credential has not been copied with it.
func LoadCopiedConfig(path, node string) (config.AgentConfiguration, error) {
	if config.CheckSourceSet(path) != nil {
		return config.AgentConfiguration{}, fmt.Errorf("%s names no repository; copy /etc/perch from another control-plane node first", path)
	}
	c, err := config.Check(path, nil)
	if err = errors.Join(err, secretfile.UseServiceCredentials()); err != nil {
		return c, err
	}
	_, err = config.Check(path, func(config.AgentConfiguration) strictyaml.Problems { return nil })
	problems, _ := errors.AsType[strictyaml.Problems](err)
	// kubeadm creates the files of the kubelet and of etcd, and the Pods show whether a key for Secrets is needed.
	problems = slices.DeleteFunc(problems, func(p strictyaml.Problem) bool {
		section, _, _ := strings.Cut(p.Field, ".")
		return slices.Contains([]string{"kubelet", "runtime", "etcd", "secrets"}, section)
	})
	addForeignField := func(field, value string) {
		message := value + " belongs to another node; remove the field, or set this node's value"
		problems = append(problems, strictyaml.Problem{Field: field, Line: strictyaml.FindLine(c.Raw, field), Message: message})
	}
	if c.Node.Name != "" && c.Node.Name != node {
		addForeignField("node.name", c.Node.Name)
	}
	if isForeignAddress(c.Kubelet.NodeIP) {
		addForeignField("kubelet.nodeIP", c.Kubelet.NodeIP)
	}
	if len(problems) > 0 {
		return c, strictyaml.FileError{File: path, Problems: problems}
	}
	return c, nil
}

func isForeignAddress(address string) bool {
	ip := net.ParseIP(address)
	return ip != nil && !ip.IsUnspecified() && !localnet.IsLocalIP(ip)
}

// FindAdvertiseAddress returns the literal address of the API server among some Pods, or an empty string.
func FindAdvertiseAddress(pods render.Manifests) string {
	_, server, _ := controlplane.FindAmong(pods.ListPods(), controlplane.APIServer)
	if ip := net.ParseIP(server.Get("advertise-address")); ip != nil && !ip.IsUnspecified() {
		return ip.String()
	}
	return ""
}

// CheckAddress returns an error if the Pods are those of a machine with another address.
func CheckAddress(pods render.Manifests, node string) error {
	if address := FindAdvertiseAddress(pods); isForeignAddress(address) {
		return fmt.Errorf("the repository gives node %[1]s the address %[2]s, which this machine does not have; check --node, "+
			"or run `perch node add %[1]s --ip ADDRESS --replaces %[1]s` in a clone", node, address)
	}
	return nil
}

// DescribeCopiedSettings returns a note for each part of a copied configuration that may belong to the other node.
func DescribeCopiedSettings(c config.AgentConfiguration) (notes []string) {
	labels := maps.Clone(c.Node.Labels)
	delete(labels, RoleLabel)
	fields := map[string]bool{
		"node.labels":           len(labels) > 0,
		"node.vars":             len(c.Node.Vars) > 0,
		"kubernetes.kubeconfig": c.Kubernetes.Kubeconfig != "",
		"etcd.endpoint":         c.Etcd.Endpoint != "",
		"webhook":               c.Webhook.IsEnabled(),
	}
	if maps.DeleteFunc(fields, func(_ string, isSet bool) bool { return !isSet }); len(fields) > 0 {
		notes = append(notes, "check that these settings in "+c.Path+" are meant for this node: "+strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
	}
	if exists(c.HoldFile) {
		notes = append(notes, c.HoldFile+" holds this node; remove it if it was meant for the other one")
	}
	if i := slices.IndexFunc(c.Secrets.Identities, exists); i >= 0 {
		notes = append(notes, "if "+c.Secrets.Identities[i]+" is a copy, this node now shares that key with the other one")
	}
	for _, destination := range c.Backup.Destinations {
		if destination.Directory != "" {
			notes = append(notes, "backups need the directory "+destination.Directory+", and the systemd drop-in that lets perch write to it, which is not in /etc/perch")
		}
	}
	return notes
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
