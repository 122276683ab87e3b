package guard

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// AllowsEndpointLoss reports whether resolved overrides let a change take the control-plane endpoint away.
func AllowsEndpointLoss(overrides []nodeselect.Override) bool {
	return HasOverride(overrides, ControlPlaneEndpoint.Override())
}

// CheckEndpointAddress objects if a Pod other than the control plane names the host or an address of the control-plane
// endpoint before a change, and none does afterward. The manifests must have their volumes.
//
// A rollback would come too late. A standby is healthy with a wrong address, and can win the election afterward.
func CheckEndpointAddress(before, after render.Manifests, host string, addresses []netip.Addr) []Objection {
	namesEndpoint := func(m render.Manifest) bool {
		return len(controlplane.Detect(m.Pod)) == 0 && NamesHost(m, host, addresses)
	}
	i := slices.IndexFunc(before, namesEndpoint)
	if i < 0 || slices.ContainsFunc(after, namesEndpoint) {
		return nil
	}
	reason := fmt.Sprintf("clients reach the cluster at %s; Pod %s names that address, and after this change no Pod on the node would", host, before[i])
	return []Objection{ControlPlaneEndpoint.Object(reason)}
}

// NamesHost reports whether a manifest or its mounted files contain a host, or one of its addresses.
func NamesHost(m render.Manifest, host string, addresses []netip.Addr) bool {
	return slices.ContainsFunc(listTexts(m), func(text []byte) bool { return hasHost(text, host, addresses) })
}

// NamesPort reports whether a manifest or its mounted files contain a port, by itself or after any host.
func NamesPort(m render.Manifest, port string) bool { return NamesHost(m, port, nil) }

// listTexts returns a manifest and its mounted files. Encrypted files have no data.
func listTexts(m render.Manifest) [][]byte {
	texts := [][]byte{m.Data}
	for _, volume := range m.Volumes {
		for _, file := range volume.Files {
			texts = append(texts, file.Data)
		}
	}
	return texts
}

// hasHost reports whether a text contains a host or one of its addresses as a whole word, with or without a port.
func hasHost(text []byte, host string, addresses []netip.Addr) bool {
	matches := func(word string) bool {
		word = strings.TrimSuffix(word, ".")
		if address, err := netip.ParseAddr(word); err == nil {
			return slices.Contains(addresses, address.Unmap())
		}
		return strings.EqualFold(word, strings.TrimSuffix(host, "."))
	}
	isSeparator := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(".-:", r)
	}
	for field := range bytes.FieldsFuncSeq(text, isSeparator) {
		if word := string(field); matches(word) || slices.ContainsFunc(strings.Split(word, ":"), matches) {
			return true
		}
	}
	return false
}
