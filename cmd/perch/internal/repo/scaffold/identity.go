package scaffold

import (
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// identityFields are the flags and annotations that kubeadm derives from a node's name and address
// (cmd/kubeadm/app/phases/{controlplane,etcd}). Their values are node-specific even if they contain neither.
var identityFields = map[string][]string{
	controlplane.Etcd: {"[=--name=]", "[=--initial-cluster=]", "[=--initial-advertise-peer-urls=]", "[=--advertise-client-urls=]",
		"[=--listen-peer-urls=]", "[=--listen-client-urls=]", "kubeadm.kubernetes.io/etcd.advertise-client-urls"},
	controlplane.APIServer: {"[=--advertise-address=]", "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"},
}

// nodeIdentity holds the name and addresses that mark a value as node-specific.
type nodeIdentity struct {
	name      string
	address   string // This is the API server's address, or etcd's if the node has no API server.
	addresses []string
}

// newNodeIdentity extracts a node's addresses from its kubeadm manifests.
func newNodeIdentity(name string, manifests render.Manifests) nodeIdentity {
	id := nodeIdentity{name: name}
	for _, name := range []string{controlplane.APIServer, controlplane.Etcd} {
		for _, m := range manifests {
			component, found := controlplane.Find(m.Pod, name)
			if !found {
				continue
			}
			for _, flag := range component.Flags() {
				isIdentityFlag := slices.Contains(identityFields[name], "[=--"+flag+"=]")
				isAddressFlag := isIdentityFlag && flag != "initial-cluster" && flag != "name"
				if isAddressFlag && controlplane.IsResolved(component.Get(flag)) {
					id.addHosts(component.Get(flag))
				}
			}
			for key, value := range m.Pod.Annotations {
				if slices.Contains(identityFields[name], key) {
					id.addHosts(value)
				}
			}
		}
	}
	return id
}

// addHosts records the hosts in value, which is an address, a host:port pair or a comma-separated list of URLs.
func (id *nodeIdentity) addHosts(value string) {
	for _, part := range strings.Split(value, ",") {
		host := part
		if u, err := url.Parse(part); err == nil && u.Host != "" {
			host = u.Hostname()
		} else if h, _, err := net.SplitHostPort(part); err == nil {
			host = h
		}
		ip := net.ParseIP(host)
		isLocalIP := ip != nil && (ip.IsLoopback() || ip.IsUnspecified())
		isGeneric := host == "" || host == "localhost" || isLocalIP
		if isGeneric || slices.Contains(id.addresses, host) {
			continue
		}
		if id.address == "" {
			id.address = host
		}
		id.addresses = append(id.addresses, host)
	}
}

// isNodeSpecific reports whether a value applies only to this node. The field is the last element of the value's path.
func (id nodeIdentity) isNodeSpecific(m render.Manifest, field, value string) bool {
	return isIdentityField(m, field) || id.isMentionedIn(value)
}

// isIdentityField reports whether a field of a Pod is one of the identityFields.
func isIdentityField(m render.Manifest, field string) bool {
	return slices.ContainsFunc(controlplane.Detect(m.Pod), func(c controlplane.Component) bool { return slices.Contains(identityFields[c.Name], field) })
}

// isMentionedIn reports whether a value contains the node's name or one of its addresses.
func (id nodeIdentity) isMentionedIn(value string) bool {
	if containsWord(value, id.name, "-") {
		return true
	}
	return slices.ContainsFunc(id.addresses, func(address string) bool {
		if strings.Contains(address, ":") {
			return containsWord(value, address, ":")
		}
		return containsWord(value, address, ".-")
	})
}

// isOwnValue reports whether a node's value differs from the repository's by naming that node, as in node-cp-2.pem. Such a
// difference in a new node is no loss, and the repository's value must not be recommended for it.
func (id nodeIdentity) isOwnValue(desired, running string) bool {
	mentionsNode := func(value string) bool { return containsWord(value, id.name, "") || id.isMentionedIn(value) }
	return mentionsNode(running) && !mentionsNode(desired)
}

// containsWord reports whether text contains word with no adjacent letter, digit or character from wordChars.
func containsWord(text, word, wordChars string) bool {
	if word == "" || !strings.Contains(text, word) {
		return false
	}
	edge := "[^0-9A-Za-z" + regexp.QuoteMeta(wordChars) + "]"
	return regexp.MustCompile("(^|" + edge + ")" + regexp.QuoteMeta(word) + "($|" + edge + ")").MatchString(text)
}

// FindKubeadmNodeName returns the name of a node's etcd member if kubeadm wrote its manifest, or "". kubeadm names the member
// after the Node (cmd/kubeadm/app/phases/etcd/local.go, getEtcdCommand).
func FindKubeadmNodeName(manifests render.Manifests) string {
	for _, m := range manifests {
		etcd, found := controlplane.Find(m.Pod, controlplane.Etcd)
		if found && m.Pod.Annotations["kubeadm.kubernetes.io/etcd.advertise-client-urls"] != "" && controlplane.IsResolved(etcd.Get("name")) {
			return etcd.Get("name")
		}
	}
	return ""
}
