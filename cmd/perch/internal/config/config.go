// Package config reads the agent's configuration, and completes it with the kubelet's.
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
	"github.com/perch-gitops/perch/sync/kubelet"
)

// DefaultPath is where the packages put the configuration.
const DefaultPath = "/etc/perch/perch.yaml"

// DefaultNamespace is where the Leases of a fleet are.
const DefaultNamespace = "perch-system"

// APIVersion and Kind identify the configuration.
const (
	APIVersion = "perch/v1alpha1"
	Kind       = "AgentConfiguration"
)

// AgentConfiguration is the file, as a person writes it. Everything but the source has a default.
type AgentConfiguration struct {
	APIVersion    string           `json:"apiVersion"`
	Kind          string           `json:"kind"`
	Source        Source           `json:"source"`
	Node          nodeselect.Node  `json:"node,omitempty"` // its name by default as the kubelet chooses it
	Kubelet       Kubelet          `json:"kubelet,omitempty"`
	Runtime       Runtime          `json:"runtime,omitempty"`
	Health        Health           `json:"health,omitempty"`
	Drift         string           `json:"drift,omitempty"` // heal or report: what happens to manual changes in staticPodPath
	Etcd          Etcd             `json:"etcd,omitempty"`
	State         State            `json:"state,omitempty"`
	Secrets       Secrets          `json:"secrets,omitempty"`       // keys for encrypted files of the repository
	Webhook       webhook.Config   `json:"webhook,omitempty"`       // polls when a Git server calls it
	Metrics       monitor.Config   `json:"metrics,omitempty"`       // where else they are served
	Notifications []notify.Config  `json:"notifications,omitempty"` // who is notified about this node
	Kubernetes    Kubernetes       `json:"kubernetes,omitempty"`    // the cluster that this node belongs to
	Socket        string           `json:"socket,omitempty"`        // of the agent; /run/perch/perch.sock, or perch.sock in a state.dir that is not the default
	HoldFile      string           `json:"-"`                       // while it exists, the node is held: hold, beside the configuration
	Started       kubelet.Instance `json:"-"`                       // the running kubelet whose flags were read; zero: none ran
	Text          []byte           `json:"-"`                       // the file as it was read
}

// Kubelet says where the kubelet's own settings are. Each one read from there can be set here instead.
type Kubelet struct {
	Config        string   `json:"config,omitempty"`        // /var/lib/kubelet/config.yaml
	Flags         []string `json:"flags,omitempty"`         // environment files with the kubelet's flags, for while it does not run; kubeadm's three, and kubespray's
	StaticPodPath string   `json:"staticPodPath,omitempty"` // default: the kubelet's
	Healthz       string   `json:"healthz,omitempty"`       // a URL; default: the kubelet's
	RootDir       string   `json:"rootDir,omitempty"`       // default: the kubelet's, /var/lib/kubelet
	NodeIP        string   `json:"nodeIP,omitempty"`        // default: as the kubelet chooses it, but without DNS
	// Restart is a command that restarts the kubelet. One that started without its API server ends no Pod, so a bad API server
	// cannot be rolled back without a restart. Default: systemctl restart kubelet, where systemd runs; []: never.
	Restart []string `json:"restart,omitempty"`
	// API has the Pods of kubelets before 1.37, which have no socket for that.
	API       kubelet.APIConfig `json:"api,omitempty"`
	FileCheck time.Duration     `json:"-"` // the kubelet's fileCheckFrequency
	Rules     PodRules          `json:"-"` // the kubelet's own
	// Kubeconfig is the kubelet's. Empty: it has no API server. Nil: that is not known, since it does not run.
	Kubeconfig *string `json:"-"`
}

// Runtime says where the container runtime listens.
type Runtime struct {
	Endpoint   string `json:"endpoint,omitempty"`   // default: the kubelet's, unix:///run/containerd/containerd.sock
	PullImages *bool  `json:"pullImages,omitempty"` // true: before a change; false leaves it to the kubelet
	// InterruptAPIServer kills the API server's containers at the moment etcd is replaced: both are back in seconds instead of a minute.
	InterruptAPIServer bool `json:"interruptAPIServer,omitempty"`
	StopStuck          bool `json:"stopStuck,omitempty"` // stop an earlier Pod's sandbox that outlives its grace by 30 s
}

// Health says how a revision is checked.
type Health struct {
	Mode      string          `json:"mode,omitempty"`      // full or none
	Deadline  metav1.Duration `json:"deadline,omitempty"`  // for a Pod to get healthy; 5m
	Soak      metav1.Duration `json:"soak,omitempty"`      // for it to stay healthy; 30s
	APIServer string          `json:"apiServer,omitempty"` // URL; default: the one among this node's Pods
}

// Kubernetes says how to reach the cluster that this node is part of.
type Kubernetes struct {
	Kubeconfig string `json:"kubeconfig,omitempty"` // of this agent; none: it does not contact the cluster. Read at each use
	// Coordination says how this node waits for others. With required, the default if there is a kubeconfig, it takes rollout slots. With none it does not
	// wait at all. Without a value it takes no slots, but its API server still restarts only while those of its peers are ready.
	Coordination string `json:"coordination,omitempty"`
	Namespace    string `json:"namespace,omitempty"` // of the fleet's Leases; perch-system
}

// The values of kubernetes.coordination.
const (
	CoordinationRequired = "required"
	CoordinationNone     = "none"
)

// Etcd says how to reach the etcd member on this node, and where snapshots of its data are kept. Missing values are read from its Pod.
type Etcd struct {
	Mode                 string `json:"mode,omitempty"` // full or none: it is not asked, and no snapshot is kept
	Endpoint             string `json:"endpoint,omitempty"`
	CertificateAuthority string `json:"certificateAuthority,omitempty"`
	ClientCertificate    string `json:"clientCertificate,omitempty"`
	ClientKey            string `json:"clientKey,omitempty"`
	Snapshots            string `json:"snapshots,omitempty"` // a folder; etcd below state.dir
	Keep                 int    `json:"keep,omitempty"`      // the newest snapshots of a member; 3
}

// State says where the agent keeps its state.
type State struct {
	Dir     string `json:"dir,omitempty"`     // /var/lib/perch
	Volumes string `json:"volumes,omitempty"` // where the files of ConfigMaps are written; /etc/kubernetes/perch/volumes, where Pods look for them
}

// The values of health.mode and etcd.mode.
const (
	HealthFull = "full"
	HealthNone = "none"
)

// The values of drift.
const (
	DriftRepair = "heal"
	DriftReport = "report"
)

// Load reads the configuration, completes it with the kubelet's settings and checks the result. The error lists every mistake with line and
// field. The valid part of the configuration is returned with it.
func Load(path string) (AgentConfiguration, error) {
	return load(path, (*AgentConfiguration).completed)
}

// Parse is Load for content that was read before.
func Parse(path string, data []byte) (AgentConfiguration, error) {
	return parse(path, data, (*AgentConfiguration).completed)
}

// Check is Load with more checks: files that are missing on this machine or that perch would refuse, and what service reports. If service
// is nil, the machine and its kubelet are not read.
func Check(path string, service func(AgentConfiguration) strictyaml.Problems) (AgentConfiguration, error) {
	return load(path, func(c *AgentConfiguration) strictyaml.Problems {
		if service == nil {
			return nil
		}
		return slices.Concat(c.completed(), c.missing(), service(*c))
	})
}

// completed adds the kubelet's settings, and returns their mistakes.
func (c *AgentConfiguration) completed() strictyaml.Problems {
	return append(c.fromKubelet(), c.unresolved()...)
}

func load(path string, machine func(*AgentConfiguration) strictyaml.Problems) (AgentConfiguration, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("read configuration: %w; write one, or name another with --config", err)
	}
	if err != nil {
		return AgentConfiguration{}, err
	}
	return parse(path, data, machine)
}

// parse returns the valid part of the configuration even if there are mistakes.
func parse(path string, data []byte, machine func(*AgentConfiguration) strictyaml.Problems) (c AgentConfiguration, err error) {
	problems := isFleet(data)
	if problems == nil {
		problems = strictyaml.DecodeRest(data, &c)
	}
	for i, p := range problems {
		problems[i].Message += misnamedFields[p.Field]
	}
	isEmpty := reflect.ValueOf(c).IsZero()
	c.Text = data
	c.setDefaults()
	if c.HoldFile, err = filepath.Abs(filepath.Join(filepath.Dir(path), "hold")); err != nil {
		return c, err
	}
	if isEmpty && len(problems) > 0 {
		return c, strictyaml.FileProblems{File: path, Problems: problems}
	}
	unreadable := problems
	for _, p := range append(c.problems(), machine(&c)...) {
		if !unreadable.About(p.Field) { // else it is missing for that reason
			p.Line = strictyaml.Line(data, p.Field)
			problems = append(problems, p)
		}
	}
	if len(problems) == 0 {
		return c, nil
	}
	problems.Sort()
	slices.SortStableFunc(problems, func(a, b strictyaml.Problem) int { // what is missing may be so for what is written: that comes first
		return cmp.Compare(min(b.Line, 1), min(a.Line, 1))
	})
	return c, strictyaml.FileProblems{File: path, Problems: problems}
}

// misnamedFields suggests the right field for names of other tools, and for fields without their parent.
var misnamedFields = map[string]string{
	"source.branch": "; a branch is the ref", "source.interval": `; the schedule says it: "@every 30s"`,
	"source.repo": "; the repository is the url", "source.repository": "; the repository is the url", "source.repoURL": "; the repository is the url",
	"source.auth.token": "; a secret stands in a file of its own: tokenFile", "source.auth.password": "; a secret stands in a file of its own: passwordFile",
	"health": "; write health: {mode: none}", "etcd": "; write etcd: {mode: none}",
}

// isFleet recognises a fleet file in place of the configuration.
func isFleet(data []byte) strictyaml.Problems {
	doc, _ := strictyaml.Single(data) // DecodeRest says what is wrong with it
	if kind, _ := doc.Scalar("kind"); kind != nodeselect.Kind {
		return nil
	}
	return strictyaml.Problems{{Line: doc.Line("kind"), Field: "kind", Message: "is Fleet: this is the perch.yaml of a repository, which says what the nodes run; an agent is configured by " +
		DefaultPath + " on its node, and the kind of that is " + Kind}}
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
	setDefault(&c.State.Dir, defaultState)
	setDefault(&c.State.Volumes, configmap.Root)
	setDefault(&c.Etcd.Mode, HealthFull)
	setDefault(&c.Etcd.Snapshots, filepath.Join(c.State.Dir, "etcd"))
	setDefault(&c.Etcd.Keep, 3)
	setDefault(&c.Kubernetes.Namespace, DefaultNamespace)
	if c.Kubernetes.Kubeconfig != "" {
		setDefault(&c.Kubernetes.Coordination, CoordinationRequired)
	}
	setDefault(&c.Socket, c.defaultSocket())
	if c.Kubelet.Flags == nil {
		c.Kubelet.Flags = slices.Clone(defaultFlags)
	}
}

// defaultFlags are read as by kubeadm's systemd drop-in, and by kubespray's unit; the last one wins.
var defaultFlags = []string{"/var/lib/kubelet/kubeadm-flags.env", "/etc/default/kubelet", "/etc/sysconfig/kubelet", "/etc/kubernetes/kubelet.env"}

const defaultKubeletConfig = "/var/lib/kubelet/config.yaml"

const defaultState = "/var/lib/perch"

// defaultSocket lies in state.dir if that is not the default: the machine may have several agents.
func (c *AgentConfiguration) defaultSocket() string {
	if c.State.Dir == defaultState {
		return api.DefaultPath
	}
	return filepath.Join(c.State.Dir, "perch.sock")
}

func setDefault[T comparable](field *T, value T) {
	*field = cmp.Or(*field, value)
}
