// Package config loads the agent configuration and completes it with the kubelet's settings.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// DefaultPath is the path at which the perch packages install the agent configuration.
const DefaultPath = "/etc/perch/perch.yaml"

// DefaultNamespace is the default namespace of a fleet's Leases.
const DefaultNamespace = "perch-system"

// APIVersion and Kind identify an agent configuration file.
const (
	APIVersion = "perch/v1alpha1"
	Kind       = "AgentConfiguration"
)

// AgentConfiguration is the schema of the agent configuration file. Only Source is required.
type AgentConfiguration struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Source     Source `json:"source"`
	// Node identifies this node. Its name defaults to the kubelet's node name.
	Node    nodeselect.Node `json:"node,omitempty"`
	Kubelet Kubelet         `json:"kubelet,omitempty"`
	Runtime Runtime         `json:"runtime,omitempty"`
	Health  Health          `json:"health,omitempty"`
	// Drift selects how manual edits in the manifest directory are handled: DriftRepair or DriftReport.
	Drift string `json:"drift,omitempty"`
	Etcd  Etcd   `json:"etcd,omitempty"`
	State State  `json:"state,omitempty"`
	// Backup configures the backups of the control plane.
	Backup backup.Config `json:"backup,omitzero"`
	// Certificates configures what happens after certificates are renewed.
	Certificates Certificates `json:"certificates,omitempty"`
	// Secrets lists the keys that decrypt files in the repository.
	Secrets Secrets `json:"secrets,omitempty"`
	// Webhook configures the endpoint that a Git server calls to trigger a poll.
	Webhook webhook.Config `json:"webhook,omitempty"`
	// Metrics configures where metrics are exposed in addition to the socket.
	Metrics monitor.Config `json:"metrics,omitempty"`
	// Notifications lists the receivers of this node's events.
	Notifications []notify.Config `json:"notifications,omitempty"`
	// Kubernetes configures access to the cluster that this node belongs to.
	Kubernetes Kubernetes `json:"kubernetes,omitempty"`
	// Socket is the path of the agent's socket. It defaults to /run/perch/perch.sock, or to perch.sock in state.dir if
	// state.dir is not the default.
	Socket string `json:"socket,omitempty"`

	// Path is the absolute path of the file.
	Path string `json:"-"`
	// HoldFile is the path of the file named "hold" next to the configuration. The node is held while it exists.
	HoldFile string `json:"-"`
	// RunningKubelet is the kubelet process whose flags were read. It is zero if no kubelet was running.
	RunningKubelet kubelet.Instance `json:"-"`
	// GitSettingsID identifies the settings from Git that are merged in, and FromGit lists those that have an effect.
	GitSettingsID string   `json:"-"`
	FromGit       []string `json:"-"`
	// Raw is the unparsed content of the file.
	Raw []byte `json:"-"`
}

// Certificates configures the handling of renewed certificates.
type Certificates struct {
	// Restart makes the agent restart the Pods that started before their certificates or kubeconfigs were replaced.
	Restart bool `json:"restart,omitempty"`
}

// Kubelet locates the kubelet's settings and optionally overrides them.
type Kubelet struct {
	// Config is the path of the kubelet configuration file. It defaults to /var/lib/kubelet/config.yaml.
	Config string `json:"config,omitempty"`
	// Flags lists the environment files that provide the kubelet's flags while it is not running. It defaults to the
	// files of kubeadm and kubespray.
	Flags []string `json:"flags,omitempty"`
	// StaticPodPath is the manifest directory. It defaults to the kubelet's setting.
	StaticPodPath string `json:"staticPodPath,omitempty"`
	// Healthz is the URL of the kubelet's health endpoint. It defaults to the kubelet's setting.
	Healthz string `json:"healthz,omitempty"`
	// RootDir is the kubelet's root directory. It defaults to the kubelet's --root-dir, or to /var/lib/kubelet.
	RootDir string `json:"rootDir,omitempty"`
	// KubeconfigPath is the kubeconfig from which kubernetes.identity takes the kubelet's credential. It defaults to the
	// kubelet's --kubeconfig, or to /etc/kubernetes/kubelet.conf.
	KubeconfigPath string `json:"kubeconfig,omitempty"`
	// NodeIP is the node's address. By default it is resolved as in the kubelet, but without DNS.
	NodeIP string `json:"nodeIP,omitempty"`
	// Restart is the command that restarts the kubelet. A kubelet that started without its API server terminates no
	// Pods, so a broken API server cannot be rolled back without a restart. It defaults to "systemctl restart kubelet"
	// on systemd hosts. An empty list disables restarts.
	Restart []string `json:"restart,omitempty"`
	// API configures the client that lists Pods on kubelets older than 1.37, which have no Pods API socket.
	API kubelet.APIConfig `json:"api,omitempty"`

	// FileCheckInterval is the kubelet's fileCheckFrequency.
	FileCheckInterval time.Duration `json:"-"`
	// CertDir is the kubelet's --cert-dir, in which it rotates its client certificate.
	CertDir string `json:"-"`
	// DropInDir is the kubelet's --config-dir, or empty.
	DropInDir string `json:"-"`
	// Files lists the files that the kubelet's settings name, and without which it does not start.
	Files []string `json:"-"`
	// RotatesCertificates is true if the kubelet renews its client certificate.
	RotatesCertificates bool `json:"-"`
	// Rules holds the kubelet's settings for admitting Pods and pulling images.
	Rules PodRules `json:"-"`
	// Kubeconfig is the path of the kubelet's kubeconfig. It is empty if the kubelet runs standalone, and nil if the
	// path is unknown because the kubelet is not running.
	Kubeconfig *string `json:"-"`
}

// Runtime configures how the agent uses the container runtime.
type Runtime struct {
	// Endpoint is the CRI socket. It defaults to the kubelet's setting, or to unix:///run/containerd/containerd.sock.
	Endpoint string `json:"endpoint,omitempty"`
	// PullImages enables pulling images before a change. It defaults to true. If it is false, the kubelet pulls them.
	PullImages *bool `json:"pullImages,omitempty"`
	// InterruptAPIServer kills the API server's containers when etcd is replaced, so that both recover in seconds
	// instead of a minute. If it is unset, that happens only to an API server without another member that has just started in a rehearsal.
	InterruptAPIServer *bool `json:"interruptAPIServer,omitempty"`
	// StopStuck stops the sandbox of a previous Pod that outlives its grace period by 30 seconds.
	StopStuck bool `json:"stopStuck,omitempty"`
}

// Health configures the health checks of a revision.
type Health struct {
	// Mode is HealthFull or HealthNone.
	Mode string `json:"mode,omitempty"`
	// Deadline is how long a Pod may take to become healthy. It defaults to 5m.
	// Setting it, even to 5m, also gives the only API server of a cluster that long to start.
	Deadline metav1.Duration `json:"deadline,omitempty"`
	// IsDeadlineSet is false if Deadline is the default.
	IsDeadlineSet bool `json:"-"`
	// Soak is how long a Pod must stay healthy. It defaults to 30s.
	Soak metav1.Duration `json:"soak,omitempty"`
	// APIServer is the URL of the API server. It defaults to the API server among this node's Pods.
	APIServer string `json:"apiServer,omitempty"`
	// Rehearse enables testing new Pods in temporary ones before a change. It defaults to true.
	Rehearse *bool `json:"rehearse,omitempty"`
}

// Kubernetes configures access to the cluster that this node belongs to.
type Kubernetes struct {
	// Identity is IdentityKubelet or empty. With IdentityKubelet, the agent uses the kubelet's rotating credential and
	// impersonates perch:node:NAME, which `perch fleet enroll` permits.
	Identity string `json:"identity,omitempty"`
	// Servers lists the URLs of additional API servers for IdentityKubelet, in case the kubelet's is down.
	Servers []string `json:"servers,omitempty"`
	// Kubeconfig is the path of the agent's own kubeconfig, which is reread on each use. It is the alternative to
	// Identity. If both are empty, the agent does not contact the cluster.
	Kubeconfig string `json:"kubeconfig,omitempty"`
	// Coordination selects how this node waits for other nodes. With CoordinationRequired, the default if Identity or
	// Kubeconfig is set, the node acquires rollout slots. With CoordinationNone it never waits. If the field is empty, the
	// node acquires no slots, but restarts its API server only while the API servers of its peers are ready.
	Coordination string `json:"coordination,omitempty"`
	// Namespace is the namespace of the fleet's Leases. It defaults to DefaultNamespace.
	Namespace string `json:"namespace,omitempty"`
}

// These are the valid values of kubernetes.coordination.
const (
	CoordinationRequired = "required"
	CoordinationNone     = "none"
)

// Etcd configures access to the local etcd member and the storage of its snapshots. Connection settings that are not
// set are read from the etcd Pod.
type Etcd struct {
	// Mode is HealthFull or HealthNone. With HealthNone the agent neither queries etcd nor takes snapshots.
	Mode                 string `json:"mode,omitempty"`
	Endpoint             string `json:"endpoint,omitempty"`
	CertificateAuthority string `json:"certificateAuthority,omitempty"`
	ClientCertificate    string `json:"clientCertificate,omitempty"`
	ClientKey            string `json:"clientKey,omitempty"`
	// Snapshots is the snapshot directory. It defaults to the subdirectory "etcd" of state.dir.
	Snapshots string `json:"snapshots,omitempty"`
	// Keep is the number of snapshots to retain per member. It defaults to 3.
	Keep int `json:"keep,omitempty"`
	// Etcdutl is the path of the program that restores snapshots. By default it is taken from the image of the etcd Pod.
	Etcdutl string `json:"etcdutl,omitempty"`
	// Image is the image of the temporary etcd in rehearsals and drills, on a node that has no member.
	Image string `json:"image,omitempty"`
	// Defragment lets the agent restart the member when much of its database is unused.
	Defragment bool `json:"defragment,omitempty"`
	// AllowBootstrap lets the agent start an etcd member that could create a new cluster.
	AllowBootstrap bool `json:"allowBootstrap,omitempty"`
}

// State configures where the agent stores its data.
type State struct {
	// Dir is the state directory. It defaults to /var/lib/perch.
	Dir string `json:"dir,omitempty"`
	// Volumes is the directory to which the files of ConfigMaps are written. It defaults to
	// /etc/kubernetes/perch/volumes, the path that Pods mount.
	Volumes string `json:"volumes,omitempty"`
	// StatusDir is the directory of the file that `perch status NODE` reads, or StatusDirNone.
	StatusDir string `json:"statusDir,omitempty"`
}

// StatusDirNone is the value of state.statusDir that turns the file off.
const StatusDirNone = "none"

// These are the valid values of health.mode and etcd.mode.
const (
	HealthFull = "full"
	HealthNone = "none"
)

// These are the valid values of drift.
const (
	DriftRepair = "heal"
	DriftReport = "report"
)

// Load reads the agent configuration, completes it with the kubelet's settings, validates the result, and adds the stored
// settings from Git. The error lists every problem with its line and field. The valid part of the configuration is returned
// even if there is an error.
func Load(path string) (AgentConfiguration, error) {
	c, err := load(path, (*AgentConfiguration).complete)
	return c.WithStoredSettings(), err
}

// Parse is like Load, but takes the content of the file instead of reading it.
func Parse(path string, data []byte) (AgentConfiguration, error) {
	c, err := parse(path, data, (*AgentConfiguration).complete)
	return c.WithStoredSettings(), err
}

// Check is like Load, but also reports missing or unusable files and the problems returned by checkService. If
// checkService is nil, Check runs offline: it inspects neither this machine nor its kubelet.
func Check(path string, checkService func(AgentConfiguration) strictyaml.Problems) (AgentConfiguration, error) {
	if checkService == nil {
		return load(path, func(*AgentConfiguration) strictyaml.Problems { return nil })
	}
	c, err := load(path, func(c *AgentConfiguration) strictyaml.Problems {
		return slices.Concat(c.complete(), c.checkFiles(), checkService(*c))
	})
	return c.WithStoredSettings(), err
}

// complete fills in the kubelet's settings and returns any problems with them.
func (c *AgentConfiguration) complete() strictyaml.Problems {
	problems := c.completeFromKubelet()
	return append(problems, c.validateResolved(!problems.HasProblemAt("kubelet.config"))...)
}

func load(path string, checkHost func(*AgentConfiguration) strictyaml.Problems) (AgentConfiguration, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		advice := "create the file"
		if path == DefaultPath {
			advice = "run this command on a node; if this machine is one, create the file"
		}
		err = fmt.Errorf("read agent configuration: %w; %s, or specify another with --config", err, advice)
	}
	if err != nil {
		return AgentConfiguration{}, err
	}
	return parse(path, data, checkHost)
}

// parse decodes, defaults and validates a configuration. It returns the valid part even if there is an error.
func parse(path string, data []byte, checkHost func(*AgentConfiguration) strictyaml.Problems) (c AgentConfiguration, err error) {
	problems := rejectFleetFile(data)
	if problems == nil {
		problems = strictyaml.DecodePartialWithText(data, &c, "node.vars")
	}
	for i, p := range problems {
		problems[i].Message += fieldHints[p.Field]
	}
	isEmpty := reflect.ValueOf(c).IsZero()
	c.Raw = data
	c.Health.IsDeadlineSet = c.Health.Deadline.Duration != 0
	c.setDefaults()
	if c.Path, err = filepath.Abs(path); err != nil {
		return c, err
	}
	c.HoldFile = filepath.Join(filepath.Dir(c.Path), "hold")
	if isEmpty && len(problems) > 0 {
		return c, strictyaml.FileError{File: path, Problems: problems}
	}
	decodeProblems := problems
	for _, p := range append(c.validate(), checkHost(&c)...) {
		// A field that failed to decode is not also reported as missing.
		if !decodeProblems.HasProblemAt(p.Field) {
			p.Line = strictyaml.FindLine(data, p.Field)
			problems = append(problems, p)
		}
	}
	if len(problems) == 0 {
		return c, nil
	}
	problems.Sort()
	// Problems with a line number come first, because they may be the reason why other fields are missing.
	slices.SortStableFunc(problems, func(a, b strictyaml.Problem) int {
		return cmp.Compare(min(b.Line, 1), min(a.Line, 1))
	})
	return c, strictyaml.FileError{File: path, Problems: problems}
}

// fieldHints suggests the correct field when the file uses another tool's field name or omits a level of nesting.
var fieldHints = map[string]string{ //nolint:gosec // These are field names, not credentials.
	"source.branch":        "; use ref to select a branch",
	"source.interval":      `; use schedule, for example "@every 30s"`,
	"source.repo":          "; use url to specify the repository",
	"source.repository":    "; use url to specify the repository",
	"source.repoURL":       "; use url to specify the repository",
	"source.auth.token":    "; store the token in a file and set tokenFile",
	"source.auth.password": "; store the password in a file and set passwordFile",
	"backup.keep":          "; use retention: {count: 8}",
	"backup.s3":            "; use destinations: [{s3: {url: https://HOST/BUCKET}}]",
	"backup.directory":     "; use destinations: [{directory: PATH}]",
	"health":               "; use health: {mode: none}",
	"etcd":                 "; use etcd: {mode: none}",
}

// rejectFleetFile returns a problem if data is a fleet file rather than an agent configuration.
func rejectFleetFile(data []byte) strictyaml.Problems {
	doc, _ := strictyaml.ParseSingle(data) // Syntax errors are reported by DecodePartial.
	if kind, _ := doc.Scalar("kind"); kind != nodeselect.Kind {
		return nil
	}
	message := fmt.Sprintf("must be %s, got Fleet: this is a fleet file, which belongs in the repository; "+
		"the agent configuration is %s on the node", Kind, DefaultPath)
	return strictyaml.Problems{{Line: doc.Line("kind"), Field: "kind", Message: message}}
}

func (c *AgentConfiguration) setDefaults() {
	c.Source.setDefaults()
	setDefault(&c.Kubelet.Config, defaultKubeletConfig)
	setDefault(&c.Health.Mode, HealthFull)
	setDefault(&c.Drift, DriftRepair)
	if c.Kubelet.Restart == nil {
		c.Kubelet.Restart = []string{"systemctl", "restart", "kubelet"}
	}
	setDefault(&c.Runtime.PullImages, new(true))
	setDefault(&c.Health.Deadline.Duration, 5*time.Minute)
	setDefault(&c.Health.Soak.Duration, 30*time.Second)
	setDefault(&c.Health.Rehearse, new(true))
	setDefault(&c.State.Dir, defaultStateDir)
	setDefault(&c.State.StatusDir, c.DefaultStatusDir())
	setDefault(&c.State.Volumes, configmap.Root)
	setDefault(&c.Etcd.Mode, HealthFull)
	setDefault(&c.Etcd.Snapshots, filepath.Join(c.State.Dir, "etcd"))
	setDefault(&c.Etcd.Keep, 3)
	setDefault(&c.Kubernetes.Namespace, DefaultNamespace)
	if c.Kubernetes.IsEnabled() {
		setDefault(&c.Kubernetes.Coordination, CoordinationRequired)
	}
	setDefault(&c.Socket, c.defaultSocket())
	if c.Kubelet.Flags == nil {
		c.Kubelet.Flags = slices.Clone(defaultFlagFiles)
	}
}

// defaultFlagFiles are the environment files that kubeadm's systemd drop-in and kubespray's unit read. Later files take
// precedence.
var defaultFlagFiles = []string{
	"/var/lib/kubelet/kubeadm-flags.env",
	"/etc/default/kubelet",
	"/etc/sysconfig/kubelet",
	"/etc/kubernetes/kubelet.env",
}

const defaultKubeletConfig = "/var/lib/kubelet/config.yaml"

const defaultStateDir = "/var/lib/perch"

// defaultSocket returns the default socket path. With a custom state.dir the socket is placed in that directory, because
// the machine may run several agents.
func (c *AgentConfiguration) defaultSocket() string {
	if c.State.Dir == defaultStateDir {
		return api.DefaultPath
	}
	return filepath.Join(c.State.Dir, "perch.sock")
}

// DefaultStatusDir returns the default of state.statusDir. With a custom state.dir the file is off, because the machine may run
// several agents.
func (c *AgentConfiguration) DefaultStatusDir() string {
	if c.State.Dir == defaultStateDir {
		return "/var/log/perch"
	}
	return StatusDirNone
}

func setDefault[T comparable](field *T, value T) {
	*field = cmp.Or(*field, value)
}
