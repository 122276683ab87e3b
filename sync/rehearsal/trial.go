package rehearsal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Namespace is the namespace of temporary Pods. It is not meant to exist in the cluster.
const Namespace = "perch-rehearsal"

// defaultContainerAnnotation selects the container that runs a check command, as it does for kubectl.
const defaultContainerAnnotation = "kubectl.kubernetes.io/default-container"

// maxNameBytes limits the part of a temporary Pod's name that comes from the real Pod.
const maxNameBytes = 30

// stepKind is the test that a container of a temporary Pod runs.
type stepKind int

const (
	stepArguments stepKind = iota // A component parses its arguments and prints its version.
	stepStart                     // A component starts, and an API server also becomes ready.
	stepCommand                   // A check command exits with 0.
)

// step is a container of a temporary Pod that yields a verdict.
type step struct {
	kind      stepKind
	container string
	// program names the program in messages.
	program string
}

// trial is the temporary Pod for one manifest.
type trial struct {
	// source is the real manifest.
	source render.Manifest
	pod    *corev1.Pod
	// manifest is the encoded form of pod.
	manifest render.Manifest
	// steps lists the tests in the order in which their verdicts count.
	steps []step
	// volumes holds the ConfigMap and Secret directories that the Pod mounts.
	volumes []configmap.Directory

	// mountsPrivateFiles is true if the Pod mounts Secrets or host files, which its output may quote.
	mountsPrivateFiles bool
	// uncertainPaths lists the mount paths whose content may differ in the real Pod. An error that names one of them is
	// not a definite failure.
	uncertainPaths []string
	// lacksFiles is true if the Pod omits a mount that may have files in the real Pod. A check command need not name the
	// file that it misses, so its failure is not definite.
	lacksFiles bool

	// readyzURL is the readiness endpoint of a started API server, or empty.
	readyzURL string
	// deniedSince is when that API server first responded with 401 or 403.
	deniedSince time.Time
	// waitingFor describes why there is no verdict yet.
	waitingFor string
	// access is not nil if the checks can use that API server.
	access *access
	// isClient is true if the Pod runs a controller manager or a scheduler against a temporary API server.
	isClient bool

	// result is set once the Pod has a verdict, and duration is the time from startedAt until then.
	result    *Result
	startedAt time.Time
	duration  time.Duration
}

// missingFileError is a definite failure that is known before a temporary Pod starts.
type missingFileError struct{ usedBy, path string }

func (e *missingFileError) Error() string {
	return fmt.Sprintf("%s refers to %s, which does not exist on this node", e.usedBy, e.path)
}

// HasTest reports whether a Pod has a check command or runs a component that supports --version.
func HasTest(m render.Manifest) bool {
	_, hasCommand := m.Pod.Annotations[podcheck.CheckCommandAnnotation]
	return hasCommand || len(findComponents(m.Pod)) > 0
}

// findComponents returns the components of a Pod that can be rehearsed. Each cloud provider builds its own controller
// manager, so the effect of --version on it is unknown.
func findComponents(pod *corev1.Pod) []controlplane.Component {
	return slices.DeleteFunc(controlplane.Detect(pod), func(c controlplane.Component) bool {
		return c.Name == controlplane.CloudControllerManager
	})
}

// planTrials returns the temporary Pods for a change, and the results of the Pods that cannot have one.
func (r *Rehearser) planTrials(change Change) (trials []*trial, results Results) {
	for _, m := range change.Incoming {
		if !HasTest(m) {
			continue
		}
		t := r.newTrial(m)
		switch err := t.build(func() error { return r.addTests(t, change) }); {
		case errors.As(err, new(*missingFileError)):
			results = append(results, t.newResult(Failed, err.Error()))
		case err != nil:
			results = append(results, t.newResult(Inconclusive, err.Error()))
		default:
			trials = append(trials, t)
		}
	}
	return trials, results
}

// newTrial returns a trial whose Pod has no containers yet.
func (r *Rehearser) newTrial(m render.Manifest) *trial {
	// Each Pod gets a new name. Otherwise the kubelet would wait for its predecessor, whose containers would also be
	// mistaken for its own.
	id := strconv.FormatInt(time.Now().UnixMilli(), 36) + strconv.Itoa(r.trialCount)
	r.trialCount++
	name := strings.TrimRight(m.Name[:min(len(m.Name), maxNameBytes)], ".-") + "-" + id
	return &trial{source: m, pod: newTemporaryPod(name, m.Pod), waitingFor: "the kubelet has not started the temporary Pod"}
}

func (r *Rehearser) addTests(t *trial, change Change) error {
	if command, isSet := t.source.Pod.Annotations[podcheck.CheckCommandAnnotation]; isSet {
		return r.addCheckCommand(t, change, command)
	}
	return r.addComponents(t, change)
}

// build calls addContainers, and encodes the temporary Pod.
func (t *trial) build(addContainers func() error) error {
	if len(t.source.Pod.Spec.InitContainers) > 0 {
		return errors.New("it has init containers, which a rehearsal does not run")
	}
	if err := addContainers(); err != nil {
		return err
	}
	return t.encode()
}

func (t *trial) encode() error {
	data, err := yaml.Marshal(t.pod)
	if err != nil {
		return fmt.Errorf("encode the temporary Pod: %w", err)
	}
	t.manifest = render.Manifest{Namespace: Namespace, Name: t.pod.Name, File: t.pod.Name + manifestdir.RehearsalExtension, Data: data, Pod: t.pod}
	return nil
}

func (r *Rehearser) addCheckCommand(t *trial, change Change, text string) error {
	command, err := controlplane.SplitCommand(text)
	if err != nil {
		return fmt.Errorf("annotation %s: %w", podcheck.CheckCommandAnnotation, err)
	}
	pod := t.source.Pod
	index := slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == pod.Annotations[defaultContainerAnnotation] })
	container, err := r.copyContainer(t, change, pod.Spec.Containers[max(0, index)])
	if err != nil {
		return err
	}
	t.addStep(step{kind: stepCommand, container: "check", program: "`" + text + "`"}, container, command)
	return nil
}

func (r *Rehearser) addComponents(t *trial, change Change) error {
	for _, component := range findComponents(t.source.Pod) {
		invocation, err := findInvocation(component)
		if err != nil {
			return err
		}
		container, err := r.copyContainer(t, change, component.Container)
		if err != nil {
			return err
		}
		// The flag comes first, because a last flag that lacks its value would consume it. The components parse all
		// flags and feature gates before they print their version (k8s.io/component-base/version/verflag;
		// go.etcd.io/etcd/server/v3/etcdmain/config.go).
		command := slices.Concat(invocation.Program, []string{"--version"}, invocation.Arguments)
		t.addStep(step{kind: stepArguments, container: component.Name + "-version", program: component.Name}, container, command)
		if component.Name == controlplane.APIServer {
			if err := r.addAPIServer(t, change, component, container); err != nil {
				return err
			}
		}
	}
	return nil
}

// findInvocation returns the command line of a component, or an error if perch cannot edit it safely.
func findInvocation(component controlplane.Component) (controlplane.Invocation, error) {
	invocation, isDirect := component.Invocation()
	switch {
	case !isDirect:
		return invocation, fmt.Errorf("a script or the image's entrypoint starts %s; start it directly, or add the annotation %s",
			component.Name, podcheck.CheckCommandAnnotation)
	case component.IncompleteReason != "":
		return invocation, errors.New(component.IncompleteReason)
	case slices.Contains(component.Flags(), "version"): // --version=false would start the real program.
		return invocation, fmt.Errorf("%s already has the flag --version", component.Name)
	}
	return invocation, nil
}

func (t *trial) addStep(s step, container corev1.Container, command []string) {
	container.Name = s.container
	container.Command = command
	t.pod.Spec.Containers = append(t.pod.Spec.Containers, container)
	t.steps = append(t.steps, s)
}

func (t *trial) newResult(verdict Verdict, message string) Result {
	return Result{Pod: t.source.String(), Verdict: verdict, Message: message}
}

// finish records and returns the result of a trial.
func (t *trial) finish(result Result) Result {
	t.result = &result
	t.duration = time.Since(t.startedAt)
	return result
}

func (t *trial) isUncertain(file string) bool {
	return slices.ContainsFunc(t.uncertainPaths, func(dir string) bool { return isWithin(file, dir) })
}

// newTemporaryPod returns a Pod without containers and volumes. It copies only known fields, so that a field of a future
// Kubernetes version cannot have a side effect.
func newTemporaryPod(name string, source *corev1.Pod) *corev1.Pod {
	// A downward API volume may read the other annotations. AppArmor's are valid only with the original container names.
	annotations := maps.Clone(source.Annotations)
	maps.DeleteFunc(annotations, func(key, _ string) bool {
		return strings.HasPrefix(key, "perch/") || strings.HasPrefix(key, corev1.DeprecatedAppArmorBetaContainerAnnotationKeyPrefix)
	})
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: Namespace, Annotations: annotations},
		Spec: corev1.PodSpec{
			RestartPolicy:                 corev1.RestartPolicyNever,
			ActiveDeadlineSeconds:         new(int64(podDeadline / time.Second)),
			TerminationGracePeriodSeconds: new(int64(1)),
			HostNetwork:                   source.Spec.HostNetwork,
			HostPID:                       source.Spec.HostPID,
			HostIPC:                       source.Spec.HostIPC,
			HostUsers:                     source.Spec.HostUsers,
			HostAliases:                   source.Spec.HostAliases,
			DNSPolicy:                     source.Spec.DNSPolicy,
			DNSConfig:                     source.Spec.DNSConfig,
			RuntimeClassName:              source.Spec.RuntimeClassName,
			SecurityContext:               source.Spec.SecurityContext,
		},
	}
}

// copyContainer returns a container with the image, environment and files of the real one, but without a name and a
// command. It adds the necessary volumes to the temporary Pod.
func (r *Rehearser) copyContainer(t *trial, change Change, source corev1.Container) (corev1.Container, error) {
	container := corev1.Container{
		Image:           source.Image,
		ImagePullPolicy: source.ImagePullPolicy,
		WorkingDir:      source.WorkingDir,
		SecurityContext: source.SecurityContext,
	}
	for _, variable := range source.DeepCopy().Env {
		if from := variable.ValueFrom; from != nil && isLabelReference(from.FieldRef) {
			return container, errReadsLabels
		} else if from != nil && from.ResourceFieldRef != nil {
			from.ResourceFieldRef.ContainerName = "" // The default is the container itself, whose name changes.
		}
		container.Env = append(container.Env, variable)
	}
	var err error
	container.VolumeMounts, err = r.copyMounts(t, change, source)
	return container, err
}

var errReadsLabels = errors.New("it reads its own labels, and a temporary Pod has none")

func isLabelReference(field *corev1.ObjectFieldSelector) bool {
	return field != nil && strings.HasPrefix(field.FieldPath, "metadata.labels")
}
