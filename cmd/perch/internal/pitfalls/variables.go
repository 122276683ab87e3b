package pitfalls

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

var (
	// referencePattern matches the kubelet's escape sequence and reference (third_party/forked/golang/expansion), and the
	// two forms of a shell. The first group is the name in the kubelet's form.
	referencePattern = regexp.MustCompile(`\$\$|\$\(([^)]*)\)|\$\{(\w+)\}|\$(\w+)`)
	// variableNamePattern tells a variable from a command that a shell substitutes, such as $(hostname).
	variableNamePattern = regexp.MustCompile(`^[A-Z_][A-Z0-9_]+$`)
	// serviceVariablePattern matches the variables that the kubelet derives from Services (pkg/kubelet/envvars).
	serviceVariablePattern = regexp.MustCompile(`^KUBERNETES_PORT$|_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP|SCTP)(_|$)`)
	shellPattern           = regexp.MustCompile(`^(a|ba|da|k|z)?sh$`)
)

// checkVariables warns about the references to environment variables that the kubelet does not replace with their values.
func checkVariables(s subject) (messages []string) {
	for _, container := range slices.Concat(s.Pod.Spec.InitContainers, s.Pod.Spec.Containers) {
		if len(container.EnvFrom) > 0 {
			continue // The variables are unknown. Rendering resolves this field.
		}
		c := &variableChecker{container: container}
		c.checkExpandedFields()
		c.checkLiteralFields()
		messages = append(messages, c.messages...)
	}
	return messages
}

// variableChecker collects the messages about one container.
type variableChecker struct {
	container corev1.Container
	messages  []string
}

// checkExpandedFields checks the fields that the kubelet expands. A variable sees only the earlier ones
// (pkg/kubelet/kubelet_pods.go, makeEnvironmentVariables), and a probe only those with a literal value
// (pkg/kubelet/container/helpers.go, ExpandContainerCommandOnlyStatic).
func (c *variableChecker) checkExpandedFields() {
	env := c.container.Env
	for i, variable := range env {
		c.checkExpandedText("variable "+variable.Name, variable.Value, env[:i])
	}
	for _, word := range slices.Concat(c.container.Command, c.container.Args) {
		c.checkExpandedText("the command line", word, env)
	}
	for _, mount := range c.container.VolumeMounts {
		c.checkExpandedText("a subPathExpr", mount.SubPathExpr, env)
	}
	for _, probe := range c.listProbes() {
		if probe.Exec == nil {
			continue
		}
		for _, name := range c.listReferences(strings.Join(probe.Exec.Command, " ")) {
			switch variable := findVariable(env, name); {
			case variable == nil:
				c.warn("a probe", "$("+name+")", undefinedProblem)
			case variable.ValueFrom != nil:
				c.warn("a probe", "$("+name+")", "which has valueFrom, so the kubelet inserts an empty string there; let a shell expand $"+name)
			}
		}
	}
}

const undefinedProblem = "which env does not define, so the kubelet does not expand it; define the variable, or write $$ for a literal $"

func (c *variableChecker) checkExpandedText(place, text string, visible []corev1.EnvVar) {
	if !strings.Contains(text, "$") {
		return
	}
	for _, name := range c.listReferences(text) {
		switch {
		case findVariable(visible, name) != nil, serviceVariablePattern.MatchString(name):
		case findVariable(c.container.Env, name) != nil && place != "variable "+name:
			c.warn(place, "$("+name+")", "which is defined after it, so the kubelet does not expand it; list "+name+" first, "+
				"and repeat its name at the top of env in a patch, because kustomize puts a patch's variables first")
		case place == "variable "+name:
			c.warn(place, "$("+name+")", "which has no earlier definition, so the kubelet does not expand it; write the whole value")
		default:
			c.warn(place, "$("+name+")", undefinedProblem)
		}
	}
	if c.mayRunScript() || strings.ContainsAny(text, " \n") {
		return
	}
	for _, match := range referencePattern.FindAllStringSubmatch(text, -1) {
		if name := match[2] + match[3]; name != "" && findVariable(c.container.Env, name) != nil {
			c.warn(place, match[0], "which only a shell would expand; write $("+name+")")
		}
	}
}

// checkLiteralFields checks the fields in which the kubelet expands nothing.
func (c *variableChecker) checkLiteralFields() {
	check := func(place string, texts ...string) {
		for _, name := range c.listReferences(strings.Join(texts, " ")) {
			c.warn(place, "$("+name+")", "but the kubelet expands variables only in env, command, args, subPathExpr and the command of a probe")
		}
	}
	check("workingDir", c.container.WorkingDir)
	for _, mount := range c.container.VolumeMounts {
		check("a mount", mount.MountPath, mount.SubPath)
	}
	for _, probe := range c.listProbes() {
		if get := probe.HTTPGet; get != nil {
			check("a probe", append(lists.Map(get.HTTPHeaders, func(h corev1.HTTPHeader) string { return h.Value }), get.Host, get.Path)...)
		}
		if probe.TCPSocket != nil {
			check("a probe", probe.TCPSocket.Host)
		}
	}
	if c.container.Lifecycle == nil {
		return
	}
	for _, hook := range []*corev1.LifecycleHandler{c.container.Lifecycle.PostStart, c.container.Lifecycle.PreStop} {
		if hook != nil && hook.Exec != nil {
			check("a lifecycle hook", hook.Exec.Command...)
		}
		if hook != nil && hook.HTTPGet != nil {
			check("a lifecycle hook", hook.HTTPGet.Host, hook.HTTPGet.Path)
		}
	}
}

// listReferences returns the names in the references $(NAME) of a text that are meant for the kubelet: those that the
// container defines, and those that are written like a variable.
func (c *variableChecker) listReferences(text string) (names []string) {
	if !strings.Contains(text, "$(") {
		return nil
	}
	for _, match := range referencePattern.FindAllStringSubmatch(text, -1) {
		if name := match[1]; variableNamePattern.MatchString(name) || (name != "" && findVariable(c.container.Env, name) != nil) {
			names = append(names, name)
		}
	}
	return names
}

// mayRunScript reports whether the container may pass a part of its command line or environment to a shell.
func (c *variableChecker) mayRunScript() bool {
	return slices.ContainsFunc(slices.Concat(c.container.Command, c.container.Args), func(word string) bool {
		return shellPattern.MatchString(path.Base(word)) || strings.HasSuffix(word, ".sh")
	})
}

func (c *variableChecker) listProbes() []*corev1.Probe {
	probes := []*corev1.Probe{c.container.StartupProbe, c.container.ReadinessProbe, c.container.LivenessProbe}
	return slices.DeleteFunc(probes, func(probe *corev1.Probe) bool { return probe == nil })
}

func (c *variableChecker) warn(place, reference, problem string) {
	c.messages = lists.AppendUnique(c.messages, fmt.Sprintf("%s of container %s refers to %s, %s", place, c.container.Name, reference, problem))
}

// findVariable returns the definition of a variable that takes effect, which is the last one, or nil.
func findVariable(env []corev1.EnvVar, name string) *corev1.EnvVar {
	for i := range slices.Backward(env) {
		if env[i].Name == name {
			return &env[i]
		}
	}
	return nil
}
