package scaffold

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// etcdServersPattern matches the flag with its value. It does not match the field path of a replacement, which has no URL.
var etcdServersPattern = regexp.MustCompile(etcdServersPrefix + `https?://[^\s"']*[0-9]`)

func withoutEtcdServers(text []byte) []byte { return etcdServersPattern.ReplaceAll(text, nil) }

func findMember(set render.Manifests) (controlplane.Component, bool) {
	_, member, found := controlplane.FindAmong(RunningPods(set), controlplane.Etcd)
	return member, found
}

// editMemberLists lets the new node's etcd join the members of all nodes before it. Their own lists stay, because etcd ignores the
// flag once it has data, and an edit would restart it.
func (e *nodeEditor) editMemberLists(ctx context.Context) error {
	if e.Added.Name == "" {
		return nil
	}
	set, err := e.renderAdded(ctx)
	member, hasMember := findMember(set)
	if err != nil || !hasMember {
		return err
	}
	if warnings := guard.ForcedClusterWarnings(set); len(warnings) > 0 {
		return fmt.Errorf("on node %s, %s; remove the setting from the repository first", e.Added.Name, warnings[0].Problem)
	}
	e.result.AddedMember = member
	for _, peerURL := range member.List("initial-advertise-peer-urls") {
		if u, err := url.Parse(peerURL); err != nil || strings.Contains(u.Hostname(), ":") != strings.HasPrefix(u.Host, "[") {
			return fmt.Errorf("etcd would get the invalid URL %s; use an address of the same IP family as the other nodes", peerURL)
		}
	}
	var entries []string
	for _, node := range e.survivors {
		other, _ := findMember(e.before[node.Name])
		entries = append(entries, other.InitialClusterEntries()...)
	}
	list := strings.Join(append(entries, member.InitialClusterEntries()...), ",")
	state := controlplane.ExistingClusterArgument
	if inherited := e.Added.Vars[memberStateKey]; inherited == "new" || inherited == "existing" { // The flag itself is in the manifest.
		state = "existing"
	}
	err = e.editFleet(func(f fleetEditor) error {
		return errors.Join(f.setVariable(e.Added.Name, membersKey, list, ""), f.setVariable(e.Added.Name, memberStateKey, state, ""))
	})
	if err != nil {
		return err
	}
	set, err = e.renderAdded(ctx)
	if member, _ = findMember(set); err == nil && (member.Get("initial-cluster") != list || !member.RequiresExistingCluster()) {
		return fmt.Errorf("etcd's manifest must have --initial-cluster=${node.%s} and ${node.%s}, as perch init writes it", membersKey, memberStateKey)
	}
	return err
}

// editEtcdServers updates each --etcd-servers that lists a member by its address, and notes the other files with such addresses.
// It adds the flag nowhere, because that would restart an API server that may be the only one.
func (e *nodeEditor) editEtcdServers(ctx context.Context) error {
	after, err := e.renderFleet(ctx)
	if err != nil {
		return err
	}
	added := e.listClientURLs(after[e.Added.Name])
	removed := e.listClientURLs(e.before[e.Removed])
	e.result.NewEndpoints = withoutItems(added, removed)
	e.result.OldEndpoints = withoutItems(removed, added)
	if e.IsEtcdHost && !e.HasJoined {
		added = nil
	}
	var members []string
	for _, set := range e.before {
		members = append(members, e.listClientURLs(set)...)
	}
	files, err := e.readOverlayFiles()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		e.putFile(name, etcdServersPattern.ReplaceAllFunc(files[name], func(flag []byte) []byte {
			servers := strings.Split(string(flag[len(etcdServersPrefix):]), ",")
			if !slices.ContainsFunc(servers, func(server string) bool { return slices.Contains(members, server) }) {
				return flag
			}
			servers = withoutItems(servers, e.result.OldEndpoints)
			for _, server := range added {
				servers = lists.AppendUnique(servers, server)
			}
			return []byte(etcdServersPrefix + strings.Join(servers, ","))
		}))
		if name != nodeselect.File && e.namesModel(string(withoutEtcdServers(files[name]))) {
			e.notes = append(e.notes, name+" has the address of one of the "+e.describeRole()+"; edit it by hand")
		}
	}
	return err
}

// listClientURLs returns the URLs at which the API servers of other nodes can reach a node's etcd.
func (e *nodeEditor) listClientURLs(set render.Manifests) []string {
	if !e.IsEtcdHost {
		return controlplane.InferTopology(renderedFleet{"": set}.listPods()).EtcdURLs
	}
	if main := set.Of(controlplane.Etcd + ".yaml"); main != nil { // The host may run a second etcd, such as one for events.
		set = render.Manifests{*main}
	}
	member, _ := findMember(set)
	identity := newNodeIdentity("", set)
	return slices.DeleteFunc(member.List("advertise-client-urls"), func(clientURL string) bool { return !identity.isMentionedIn(clientURL) })
}

func withoutItems(list, items []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return slices.Contains(items, item) })
}

// noteUneditedServers names the API servers whose --etcd-servers the edit has missed, for example because it is a variable.
func (e *nodeEditor) noteUneditedServers(after renderedFleet) {
	for _, node := range slices.Sorted(maps.Keys(after)) {
		_, server, found := controlplane.FindAmong(RunningPods(after[node]), controlplane.APIServer)
		for _, endpoint := range e.result.OldEndpoints {
			if slices.Contains(server.EtcdServers(), endpoint) {
				e.notes = append(e.notes, fmt.Sprintf("--etcd-servers of %s still lists %s; remove it by hand", node, endpoint))
			}
		}
		if !found || !e.HasJoined {
			continue
		}
		for _, endpoint := range withoutItems(e.result.NewEndpoints, server.EtcdServers()) {
			e.notes = append(e.notes, fmt.Sprintf("--etcd-servers of %s lacks %s; add it by hand, unless it names a load balancer", node, endpoint))
		}
	}
}

// readOverlayFiles returns the fleet file, and the files in the directories of all overlays and of the graceful component.
func (e *nodeEditor) readOverlayFiles() (map[string][]byte, error) {
	fleet, err := readFleet(e.tree)
	overlays := []string{gracefulDir}
	for _, entry := range fleet.Overlays {
		overlays = append(overlays, entry.Path)
	}
	files := map[string][]byte{}
	for _, dir := range append(readSources(e.tree, overlays...).directories, nodeselect.File) {
		visitFiles(e.tree, dir, func(name string, data []byte) {
			if path.Ext(name) != ".md" {
				files[name] = data
			}
		})
	}
	return files, err
}

func (e *nodeEditor) namesModel(text string) bool {
	return slices.ContainsFunc(e.models, func(model nodeselect.Node) bool { return newNodeIdentity("", e.before[model.Name]).isMentionedIn(text) })
}
