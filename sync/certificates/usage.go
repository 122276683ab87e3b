package certificates

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

const usageFile = "certificates.json"

// settleDuration is how long a file must be unchanged before it causes a restart. A renewal replaces a dozen files, and
// may restore them if it fails.
const settleDuration = 30 * time.Second

// Usage records, by namespace/name, with which certificates the Pods have started. Programs read many of these files only
// at startup (https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-certs/#manual-certificate-renewal).
// A file counts as reloaded only if that is observable, as it is for the serving certificate of an API server.
type Usage map[string]podUsage

type podUsage struct {
	// StartedAt is when the oldest running container of the Pod started.
	StartedAt time.Time `json:"startedAt"`
	// ContainerID is the ID of that container. Releases up to 0.5.0 store none.
	ContainerID string `json:"containerID,omitempty"`
	// Files is keyed by host path.
	Files map[string]fileUsage `json:"files"`
}

// Start identifies the oldest running container of a Pod, and says when it was created.
type Start struct {
	ID   string
	Time time.Time
}

// isOf reports whether the usage belongs to a container. After CRI-O restarts, it reports a creation time that is up to a
// millisecond later.
func (p podUsage) isOf(start Start) bool {
	if p.ContainerID != "" {
		return p.ContainerID == start.ID
	}
	return p.StartedAt.Sub(start.Time).Abs() < time.Second
}

type fileUsage struct {
	// Loaded is the version with which the Pod started, or which it has been seen to reload. If that version was replaced
	// before it was seen, it holds only the CAs of the first version that was.
	Loaded fileVersion `json:"loaded,omitzero"`
	// Observed is the version that was on disk at the last observation.
	Observed fileVersion `json:"observed"`
}

type fileVersion struct {
	// SHA256 covers the whole file, so a kubeconfig also counts as changed if only its server or CA does.
	SHA256   string    `json:"sha256"`
	NotAfter time.Time `json:"notAfter,omitzero"`
	RenewBy  time.Time `json:"renewBy,omitzero"`

	// Releases up to 0.8.0 store none of the following fields.

	RotateFrom time.Time `json:"rotateFrom,omitzero"`
	// ServerCAs is the hash of the CAs in the kubeconfig that uses the certificate.
	ServerCAs string `json:"serverCAs,omitempty"`
	// Chain holds a leaf and its chain in DER form, which show the CA that a Pod still needs after the file is replaced.
	Chain []byte `json:"chain,omitempty"`
	// CAs is the hash of the certificates in a CA's file. Release 0.9.0 does not store it either.
	CAs string `json:"authorities,omitempty"`
}

// isOutdated also covers a kubeconfig that has its CAs and its certificate in different files.
func (f fileUsage) isOutdated() bool {
	return f.Loaded.SHA256 != f.Observed.SHA256 || (f.Loaded.ServerCAs != "" && f.Loaded.ServerCAs != f.Observed.ServerCAs)
}

// hasChangedCA reports whether an outdated, readable file would give its Pod other CAs of the cluster.
func (f fileUsage) hasChangedCA(c Certificate, start Start) bool {
	if !c.content.isOfCluster {
		return false
	}
	if f.Loaded.ServerCAs != "" && f.Loaded.ServerCAs != f.Observed.ServerCAs {
		return true
	}
	isLoadedKnown := f.Loaded.SHA256 != ""
	authorities := c.content.serverCAs
	if c.IsCA {
		authorities = c.content.certificates
	}
	switch {
	case f.Loaded.CAs != f.Observed.CAs:
		return true
	case isLoadedKnown && (c.IsCA || f.Loaded.ServerCAs != ""):
		return false
	}
	// The loaded CAs were not recorded. A rotation shows as a bundle, or as a CA that is younger than the Pod.
	isYounger := func(ca *x509.Certificate) bool { return ca.NotBefore.After(start.Time) }
	return len(authorities) > 1 || slices.ContainsFunc(authorities, isYounger)
}

// hasOverdueLeaf reports whether the Pod has loaded a leaf that is due for renewal, and a restart would load one that lasts longer.
func (f fileUsage) hasOverdueLeaf(c Certificate, now time.Time) bool {
	isDue := !f.Loaded.RenewBy.IsZero() && now.After(f.Loaded.RenewBy)
	return c.content.isLeaf && isDue && f.Observed.NotAfter.After(f.Loaded.NotAfter)
}

// OutdatedPod is a running Pod that started before some of its certificates were replaced.
type OutdatedPod struct {
	Pod   string
	Files []string
	// Obstacle explains why a restart would not help or is premature. It is empty if the Pod can be restarted.
	Obstacle string
	// AwaitsRotation is true if only an operator may restart the Pod, because a CA of the cluster has changed and a rotation has an
	// order that perch does not know. It ends when a replaced leaf that the Pod has loaded is due for renewal.
	AwaitsRotation bool
	// IsOverdue is true if a replaced leaf that the Pod has loaded is due for renewal.
	IsOverdue bool
}

// ReadUsage reads the usage from a state directory. A missing or corrupt file yields an empty result, and modification
// times then show which files are newer than their Pods.
func ReadUsage(dir string) Usage {
	return durable.ReadJSONOrZero[Usage](filepath.Join(dir, usageFile))
}

// Save writes the usage to a state directory if it differs from the stored one.
func (u Usage) Save(dir string) error {
	stored := ReadUsage(dir)
	if len(u) == 0 && len(stored) == 0 || reflect.DeepEqual(u, stored) {
		return nil
	}
	return durable.WriteJSON(filepath.Join(dir, usageFile), u)
}

// Observe returns the usage after another look at the files, and the Pods that are outdated. starts is keyed by file
// name. A Pod without an entry is not running.
func (u Usage) Observe(manifests render.Manifests, starts map[string]Start, handshake Handshake, now time.Time) (Usage, []OutdatedPod) {
	next := Usage{}
	var outdated []OutdatedPod
	for _, manifest := range manifests {
		start, isRunning := starts[manifest.File]
		if !isRunning {
			continue
		}
		usage, pod := u[manifest.String()].observe(manifest, start, handshake, now)
		if len(usage.Files) > 0 {
			next[manifest.String()] = usage
		}
		if len(pod.Files) > 0 {
			outdated = append(outdated, pod)
		}
	}
	return next, outdated
}

func (previous podUsage) observe(manifest render.Manifest, start Start, handshake Handshake, now time.Time) (podUsage, OutdatedPod) {
	usage := podUsage{StartedAt: start.Time.UTC(), ContainerID: start.ID, Files: map[string]fileUsage{}}
	pod := OutdatedPod{Pod: manifest.String()}
	var hasChangedCA bool
	for _, certificate := range Find(render.Manifests{manifest}) {
		before, isKnown := previous.Files[certificate.File]
		current, modifiedAt := readVersion(certificate)
		file := fileUsage{Loaded: current, Observed: current}
		switch {
		case isKnown && previous.isOf(start):
			file.Loaded = before.Loaded
		case isKnown && before.Observed.SHA256 == current.SHA256:
			// The Pod has restarted since this version was first seen. No clock is involved, so a modification time in
			// the future cannot cause restarts forever.
		case modifiedAt.After(start.Time):
			file.Loaded = before.Observed
		}
		if file.Loaded.SHA256 == "" { // A later change of the CAs is evidence, whatever the Pod has loaded.
			file.Loaded.CAs = cmp.Or(file.Loaded.CAs, current.CAs)
			file.Loaded.ServerCAs = cmp.Or(file.Loaded.ServerCAs, current.ServerCAs)
		}
		settleTime := settleDuration
		if file.isOutdated() && !isReloaded(manifest, certificate, handshake) {
			pod.Files = append(pod.Files, certificate.File)
			if len(listServerNames(manifest.Pod, certificate)) > 0 {
				settleTime = reloadDuration
			}
		} else {
			file.Loaded = current // This also completes the entry of an older release.
		}
		usage.Files[certificate.File] = file
		if file.isOutdated() && certificate.Problem == "" {
			hasChangedCA = hasChangedCA || file.hasChangedCA(certificate, start)
			pod.IsOverdue = pod.IsOverdue || file.hasOverdueLeaf(certificate, now)
		}
		switch invalidity := certificate.DescribeInvalidity(now); {
		case certificate.Problem != "":
			pod.Obstacle = certificate.File + " is unusable: " + certificate.Problem
		case invalidity != "":
			pod.Obstacle = invalidity
		case pod.Obstacle == "" && now.Sub(modifiedAt).Abs() < settleTime:
			pod.Obstacle = "its files have only just changed"
		}
	}
	for _, path := range slices.Sorted(maps.Keys(previous.Files)) {
		if _, exists := usage.Files[path]; !exists && previous.isOf(start) {
			usage.Files[path] = previous.Files[path] // The file may be in the middle of being replaced.
			pod.Obstacle = path + " is missing"
		}
	}
	pod.AwaitsRotation = hasChangedCA && !pod.IsOverdue
	slices.Sort(pod.Files)
	return usage, pod
}

func readVersion(certificate Certificate) (version fileVersion, modifiedAt time.Time) {
	data, _ := readRegularFile(certificate.File) // The certificate already has the error as its problem.
	sum := sha256.Sum256(data)
	if info, err := os.Stat(certificate.File); err == nil {
		modifiedAt = info.ModTime()
	}
	version = fileVersion{SHA256: hex.EncodeToString(sum[:]), NotAfter: certificate.NotAfter.UTC(), RenewBy: certificate.RenewBy.UTC()}
	version.RotateFrom = certificate.RotateFrom.UTC()
	if certificate.IsCA {
		version.CAs = hashAuthorities(certificate.content.certificates)
	}
	if content := certificate.content; content != nil && content.isLeaf {
		version.ServerCAs = hashAuthorities(content.serverCAs)
		for _, link := range content.certificates {
			version.Chain = append(version.Chain, link.Raw...)
		}
	}
	return version, modifiedAt
}

// listLoadedChains returns the leaves with which the Pods have started.
func (u Usage) listLoadedChains() (chains [][]*x509.Certificate) {
	for _, pod := range u {
		for _, file := range pod.Files {
			chain, _ := x509.ParseCertificates(file.Loaded.Chain) // A corrupt entry names no leaf.
			chains = append(chains, chain)
		}
	}
	return chains
}

// ReportLoaded returns the certificates with the expiration of the versions that running Pods still use, sorted like the
// result of Find.
func (u Usage) ReportLoaded(onDisk []Certificate) []Certificate {
	reported := slices.Clone(onDisk)
	setAuthorityDates(reported, u.listLoadedChains())
	for i := range reported {
		certificate := &reported[i]
		if len(u) == 0 || certificate.Problem != "" {
			continue
		}
		current, _ := readVersion(*certificate)
		for _, pod := range slices.Sorted(maps.Keys(u)) {
			file, isUsed := u[pod].Files[certificate.File]
			if !isUsed || file.Loaded.SHA256 == current.SHA256 {
				continue
			}
			expiresEarlier := !file.Loaded.NotAfter.IsZero() && file.Loaded.NotAfter.Before(certificate.NotAfter)
			if expiresEarlier || !certificate.NeedsRestart {
				certificate.UsedBy = pod
			}
			if expiresEarlier {
				certificate.NotAfter = file.Loaded.NotAfter
				certificate.RenewBy = file.Loaded.RenewBy
				certificate.RotateFrom = file.Loaded.RotateFrom
			}
			certificate.NeedsRestart = true
		}
	}
	sortByUrgency(reported)
	return reported
}
