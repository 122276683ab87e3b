package guard

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// MoveEtcdDataAdvice points to the procedure for giving etcd's data another location.
const MoveEtcdDataAdvice = `to move the data, follow "Move etcd's data" in docs/disaster.md`

// checkEtcdData objects to changes after which etcd is healthy, but has lost its data or its other members.
func checkEtcdData(c Change) []Objection {
	return slices.Concat(checkForcedCluster(c), checkEtcdLocation(c))
}

// checkForcedCluster objects to a Pod that gains a way to force a new etcd cluster.
func checkForcedCluster(c Change) []Objection {
	var objections []Objection
	for _, m := range c.After {
		if !MayForceNewCluster(m) {
			continue
		}
		isPreexisting := slices.ContainsFunc(c.Before, func(old render.Manifest) bool {
			return old.String() == m.String() && (old.Digest == m.Digest || MayForceNewCluster(old))
		})
		if isPreexisting {
			continue
		}
		name := m.String()
		if members := findInstances(render.Manifests{m}, etcd); len(members) > 0 {
			name = members[0].nameAndRelease()
		}
		const reason = "at every start, etcd would permanently remove all other members from its cluster; remove the setting; " +
			`to recover from a lost quorum, follow "Quorum is lost" in docs/disaster.md`
		objections = append(objections, ForceNewCluster.Object(reason, name))
	}
	return objections
}

// ForcedClusterWarnings returns a warning for each Pod that may force a new etcd cluster. checkForcedCluster accepts one that
// already runs, such as a member whose flag was forgotten after a recovery.
func ForcedClusterWarnings(set render.Manifests) (warnings []lifecycle.Advice) {
	for _, m := range set {
		if MayForceNewCluster(m) {
			warnings = append(warnings, lifecycle.Advice{
				Problem: fmt.Sprintf("Pod %s has --force-new-cluster, so at each start, as after a reboot, "+
					"etcd permanently removes all other members from its cluster", m),
				Fix: "push a commit that removes the setting, which restarts etcd, and restart that member in no other way until then",
			})
		}
	}
	return warnings
}

// forceSettingPattern matches the setting outside of comments, as a flag, a variable or a key, and captures its value.
var forceSettingPattern = regexp.MustCompile(`(?i)force[-_]new[-_]cluster(?:["']?\s*[=:]\s*["']?([^\s"',;}]*)|[^-_a-z]|$)`)

// commentPattern matches a comment in YAML or in a shell script.
var commentPattern = regexp.MustCompile(`(?m)(^|\s)#.*$`)

// MayForceNewCluster reports whether a Pod that runs etcd may start it with force-new-cluster. It searches the text of all
// commands, variables and mounted ConfigMaps, because a script or an init container can pass the setting too.
func MayForceNewCluster(m render.Manifest) bool {
	containers := slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers)
	if !controlplane.HasComponent(&corev1.Pod{ObjectMeta: m.Pod.ObjectMeta, Spec: corev1.PodSpec{Containers: containers}}, etcd) {
		return false
	}
	var texts []string
	for _, container := range containers {
		for _, word := range slices.Concat(container.Command, container.Args) {
			texts = append(texts, controlplane.Component{Container: container}.Expand(word))
		}
		for _, variable := range container.Env {
			if variable.ValueFrom != nil {
				texts = append(texts, variable.Name)
			} else {
				texts = append(texts, variable.Name+"="+variable.Value)
			}
		}
	}
	for _, volume := range m.Volumes {
		for _, file := range volume.Files {
			texts = append(texts, string(file.Data))
		}
	}
	return slices.ContainsFunc(texts, enablesForceSetting)
}

func enablesForceSetting(text string) bool {
	for _, match := range forceSettingPattern.FindAllStringSubmatch(commentPattern.ReplaceAllString(text, ""), -1) {
		isEnabled, err := strconv.ParseBool(match[1])
		isOffInYAML := slices.Contains([]string{"no", "n", "off"}, strings.ToLower(match[1]))
		isEmptyVariable := strings.HasSuffix(match[0], "=") // etcd ignores those (pkg/flags/flag.go, setFlagFromEnv).
		if isEnabled || (err != nil && !isOffInYAML && !isEmptyVariable) {
			return true
		}
	}
	return false
}

// checkEtcdLocation objects to a member that would look for its data in another place. A drift repair is judged only by
// the data on the node, because the manual edit may be the mistake.
func checkEtcdLocation(c Change) []Objection {
	if c.IsDriftRepair {
		return nil
	}
	before := slices.Concat(c.establishedPods(), c.Stopped)
	var objections []Objection
	for _, step := range planTransitions(findInstances(before, etcd), findInstances(c.After, etcd)) {
		if step.added == nil || len(step.removed) == 0 {
			continue
		}
		next := findStorageOf(*step.added, c.After)
		keepsLocation := slices.ContainsFunc(step.removed, func(member instance) bool {
			old := findStorageOf(member, before)
			return old.IsEphemeral || old.Location == next.Location || (old.IsOpaque && !next.IsEphemeral)
		})
		if keepsLocation {
			continue
		}
		reason := fmt.Sprintf("etcd would no longer use its data in %s, and could start an empty cluster; keep --data-dir, --wal-dir and their volumes; %s",
			findStorageOf(step.removed[0], before).Location, MoveEtcdDataAdvice)
		objections = append(objections, EtcdDataLocation.Object(reason, step.added.nameAndRelease(), next.Location))
	}
	return objections
}

// findReadOnlyEtcdData objects to each member that could not write to its data or its WAL.
func findReadOnlyEtcdData(set render.Manifests) (objections []Objection) {
	for _, m := range set {
		if !controlplane.HasComponent(m.Pod, etcd) {
			continue
		}
		if dir := FindEtcdStorage(m, readNoHostFile).ReadOnlyDir; dir != "" {
			const reason = "etcd would exit, because it writes to this directory; remove readOnly from the volumeMount that holds it"
			objections = append(objections, ReadOnlyEtcdData.Object(reason, m, dir))
		}
	}
	return objections
}

func readNoHostFile(string) ([]byte, error) { return nil, fs.ErrNotExist }

// findStorageOf returns the storage of a member of a set. Only files from the repository are read, so that the result is
// the same on every node and in CI.
func findStorageOf(member instance, set render.Manifests) controlplane.EtcdStorage {
	i := slices.IndexFunc(set, func(m render.Manifest) bool {
		return m.String() == member.name && controlplane.HasComponent(m.Pod, etcd)
	})
	return FindEtcdStorage(set[i], readNoHostFile)
}

// FindEtcdStorage returns the storage of a manifest's etcd. It calls readHostFile for a configuration file that is not in
// one of the manifest's ConfigMaps.
func FindEtcdStorage(m render.Manifest, readHostFile func(string) ([]byte, error)) controlplane.EtcdStorage {
	member, _ := controlplane.Find(m.Pod, etcd)
	return controlplane.FindEtcdStorage(m.Pod, member, func(hostPath string) ([]byte, error) {
		for _, volume := range m.Volumes {
			for _, file := range volume.Files {
				if file.Encrypted == nil && path.Join(volume.Path(), file.Path) == hostPath {
					return file.Data, nil
				}
			}
		}
		return readHostFile(hostPath)
	})
}
