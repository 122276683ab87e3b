package controlplane

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Election describes the Lease with which the instances of a controller manager or scheduler elect their leader.
type Election struct {
	Namespace, Name string
	// Kubeconfig is a path in the container.
	Kubeconfig string
	// Server overrides the server in the kubeconfig, unless it is empty.
	Server string
	// ReadFile returns the content of a file that the container mounts from the host.
	ReadFile func(file string) ([]byte, error)
}

// ErrNoElection indicates that a Pod runs no controller manager or scheduler, or runs it without leader election.
var ErrNoElection = errors.New("the Pod takes part in no leader election")

// FindElectingComponent returns the controller manager or scheduler of a Pod.
func FindElectingComponent(pod *corev1.Pod) (Component, bool) {
	if component, isFound := Find(pod, ControllerManager); isFound {
		return component, true
	}
	return Find(pod, Scheduler)
}

// ReadElection returns the leader election of a Pod. It reads the scheduler's configuration file on the host.
func ReadElection(pod *corev1.Pod) (Election, error) {
	component, isFound := FindElectingComponent(pod)
	if !isFound {
		return Election{}, ErrNoElection
	}
	readFile := func(file string) ([]byte, error) {
		data := readContainerFile(pod, component, file)
		if data == nil {
			return nil, fmt.Errorf("%s is not a readable file from the host", file)
		}
		return data, nil
	}
	return ParseElection(component, readFile)
}

// ParseElection returns the leader election of a controller manager or scheduler, whose files readFile provides.
func ParseElection(component Component, readFile func(file string) ([]byte, error)) (Election, error) {
	config, err := readClientConfig(component, readFile)
	if err != nil {
		return Election{}, err
	}
	// Flags take precedence over the file (ApplyLeaderElectionTo in k8s.io/kubernetes/cmd/kube-scheduler/app/options).
	isEnabled := config.LeaderElection.LeaderElect == nil || *config.LeaderElection.LeaderElect
	if flag, err := strconv.ParseBool(component.Get("leader-elect")); err == nil {
		isEnabled = flag
	}
	if !isEnabled {
		return Election{}, ErrNoElection
	}
	return Election{
		Namespace:  cmp.Or(component.Get("leader-elect-resource-namespace"), config.LeaderElection.ResourceNamespace, "kube-system"),
		Name:       cmp.Or(component.Get("leader-elect-resource-name"), config.LeaderElection.ResourceName, component.Name),
		Kubeconfig: config.ClientConnection.Kubeconfig,
		Server:     component.Get("master"),
		ReadFile:   readFile,
	}, nil
}

// clientConfig holds the parts of a KubeSchedulerConfiguration that perch reads.
type clientConfig struct {
	ClientConnection struct{ Kubeconfig string }
	LeaderElection   struct {
		LeaderElect                     *bool
		ResourceName, ResourceNamespace string
	}
}

// readClientConfig returns the configuration file of a component or, without one, its --kubeconfig. The scheduler ignores
// that flag if it has a file (ApplyTo in k8s.io/kubernetes/cmd/kube-scheduler/app/options).
func readClientConfig(client Component, readFile func(file string) ([]byte, error)) (clientConfig, error) {
	var config clientConfig
	file := client.Get("config")
	if file == "" {
		config.ClientConnection.Kubeconfig = client.Get("kubeconfig")
		return config, nil
	}
	data, err := readFile(file)
	if err != nil {
		return config, err
	}
	if strictyaml.UnmarshalLenient(data, &config) != nil {
		return config, fmt.Errorf("%s is not a scheduler configuration", file) // The parser's error may quote the file.
	}
	return config, nil
}
