package scaffold

import (
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strconv"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// generate creates a repository whose base holds the Pods of its first node. The node is not listed yet.
func (r *Repository) generate(node Node) error {
	r.putFile(readmeFile, []byte(readme))
	r.putFile(nodeselect.File, []byte(emptyFleetFile))
	r.newPaths = []string{readmeFile, nodeselect.File}
	if IsEtcdHost(node.Manifests) {
		return r.generateBase(EtcdBaseDir, node.Name, node.Manifests)
	}
	return r.generateBase(baseDir, node.Name, node.Manifests)
}

// generateBase creates a directory with the Pods of a node, which other nodes can share.
func (r *Repository) generateBase(dir, node string, manifests render.Manifests) error {
	vars := newIdentityVariables(node, manifests)
	var names []string
	for _, m := range manifests {
		if err := checkCopyable(m); err != nil {
			return err
		}
		data, err := generateBasePod(m, vars)
		if err != nil {
			return fmt.Errorf("generate %s: %w", path.Join(dir, m.File), err)
		}
		r.putFile(path.Join(dir, m.File), data)
		names = append(names, m.File)
	}
	r.putFile(path.Join(dir, kustomizationFile), []byte(kustomizeHeader+formatList("resources", names)))
	r.newPaths = append(r.newPaths, dir)
	text, _ := fs.ReadFile(r.tree, readmeFile) // A README that a person has edited or deleted stays as it is.
	if dir == EtcdBaseDir && string(text) == readme {
		r.putFile(readmeFile, []byte(readme+etcdReadme))
	}
	return nil
}

// newIdentityVariables returns a node's name, and its IP addresses as ip, ip2 and so on.
func newIdentityVariables(name string, manifests render.Manifests) nodeselect.Vars {
	vars := nodeselect.Vars{nameVariable: name}
	for _, address := range newNodeIdentity(name, manifests).addresses {
		if _, err := netip.ParseAddr(address); err == nil {
			vars[chooseKey("ip", func(key string) bool { return vars[key] != "" })] = address
		}
	}
	return vars
}

// chooseKey returns name, followed by a number if that key is taken.
func chooseKey(name string, isTaken func(key string) bool) string {
	key := name
	for n := 2; isTaken(key); n++ {
		key = name + strconv.Itoa(n)
	}
	return key
}

// generateBasePod returns a manifest with references in place of the node's identity and etcd membership.
func generateBasePod(m render.Manifest, identity nodeselect.Vars) ([]byte, error) {
	document, err := kyaml.Parse(string(m.Content()))
	if err != nil {
		return nil, err
	}
	walkStrings(document.YNode(), site{pod: m}, nil, func(node *kyaml.Node, at site, _ []any) {
		for i, item := range stringNodes(node) {
			isProgram := at.field() == "command" && i == 0
			if at.isNameLike() || isProgram {
				item.Value = render.Escape(item.Value)
			} else {
				item.Value = at.guessTemplate(item.Value, identity)
			}
		}
		if node.Kind == kyaml.SequenceNode {
			insertMembershipReferences(node, at)
		}
	})
	text, err := document.String()
	return []byte(text), err
}

// insertMembershipReferences turns etcd's membership flags into variables. If the list has no --initial-cluster-state, it
// gets an optional item after --initial-cluster, which is where kubeadm join puts that flag, because it sorts flags by name
// (cmd/kubeadm/app/util/arguments.go, ArgumentsToCommand).
func insertMembershipReferences(list *kyaml.Node, at site) {
	findFlag := func(flag string) int {
		return slices.IndexFunc(list.Content, func(item *kyaml.Node) bool {
			return at.isMembershipFlag(item.Value) && flagPrefix(item.Value) == flag+"="
		})
	}
	cluster := findFlag(initialClusterFlag)
	if cluster < 0 {
		return
	}
	list.Content[cluster].Value = initialClusterFlag + "=" + render.Reference(at.variableName(initialClusterFlag))
	optional := edit.NewStringNode(render.Reference(at.variableName(initialClusterStateFlag)))
	if state := findFlag(initialClusterStateFlag); state >= 0 {
		list.Content[state] = optional
	} else {
		list.Content = slices.Insert(list.Content, cluster+1, optional)
	}
}
