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
// (cmd/kubeadm/app/phases/{controlplane,etcd}). Their values belong to the node even if they contain neither.
var identityFields = map[string][]string{
	controlplane.Etcd: {"[=--name=]", "[=--initial-cluster=]", "[=--initial-advertise-peer-urls=]", "[=--advertise-client-urls=]",
		"[=--listen-peer-urls=]", "[=--listen-client-urls=]", "kubeadm.kubernetes.io/etcd.advertise-client-urls"},
	controlplane.APIServer: {"[=--advertise-address=]", "kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint"},
}

// identity is the texts by which a value is known to be a node's own.
type identity struct {
	name      string
	address   string // the one that the API server is reached at, else etcd's
	addresses []string
}

// newIdentity finds a node's addresses in kubeadm's manifests.
func newIdentity(name string, manifests render.Manifests) identity {
	k := identity{name: name}
	for _, name := range []string{controlplane.APIServer, controlplane.Etcd} {
		for _, m := range manifests {
			part, runs := controlplane.Find(m.Pod, name)
			if !runs {
				continue
			}
			for _, flag := range part.Flags() {
				if flag != "initial-cluster" && flag != "name" && slices.Contains(identityFields[name], "[=--"+flag+"=]") && controlplane.IsKnown(part.Get(flag)) {
					k.add(part.Get(flag))
				}
			}
			for key, value := range m.Pod.Annotations {
				if slices.Contains(identityFields[name], key) {
					k.add(value)
				}
			}
		}
	}
	return k
}

// add adds the hosts of an address, of a host with a port, or of a list of URLs.
func (k *identity) add(value string) {
	for _, part := range strings.Split(value, ",") {
		host := part
		if u, err := url.Parse(part); err == nil && u.Host != "" {
			host = u.Hostname()
		} else if h, _, err := net.SplitHostPort(part); err == nil {
			host = h
		}
		ip := net.ParseIP(host)
		if host == "" || host == "localhost" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified()) || slices.Contains(k.addresses, host) {
			continue
		}
		if k.address == "" {
			k.address = host
		}
		k.addresses = append(k.addresses, host)
	}
}

// own reports whether only this node has a value. The field is the last step of its path.
func (k identity) own(m render.Manifest, field, value string) bool {
	if slices.ContainsFunc(controlplane.Of(m.Pod), func(c controlplane.Component) bool { return slices.Contains(identityFields[c.Name], field) }) {
		return true
	}
	return k.isMentionedIn(value)
}

// isMentionedIn reports whether a value contains the node's name or one of its addresses.
func (k identity) isMentionedIn(value string) bool {
	if mentions(value, k.name, "-") {
		return true
	}
	return slices.ContainsFunc(k.addresses, func(address string) bool {
		if strings.Contains(address, ":") {
			return mentions(value, address, ":")
		}
		return mentions(value, address, ".-")
	})
}

// mentions reports whether a text contains a word that neither a letter, a digit nor a character of joins continues.
func mentions(text, word, joins string) bool {
	edge := "[^0-9A-Za-z" + regexp.QuoteMeta(joins) + "]"
	return word != "" && regexp.MustCompile("(^|"+edge+")"+regexp.QuoteMeta(word)+"($|"+edge+")").MatchString(text)
}
