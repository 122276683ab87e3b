package controlplane

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// program describes the program that a container runs, as far as its command reveals it.
type program struct {
	// component is the name of the detected component, or "" if there is none.
	component string
	// isOpaque is true for a script or an image entrypoint, which may run a component that cannot be detected.
	isOpaque bool
	// name is the name of the executable. It is empty if the image's entrypoint is used.
	name      string
	arguments []string
	env       map[string]string
}

// wrapper describes a command that runs the program that follows its options.
type wrapper struct {
	// valueOptions lists the options that take their value as a separate argument, separated by spaces.
	valueOptions string
	// operands is the number of positional arguments that precede the program.
	operands int
}

// wrappers lists the wrappers that are common in manifests. kube-log-runner, formerly go-runner, is the entrypoint of
// the Kubernetes images (k8s.io/component-base/logs/kube-log-runner) and is also used by kops.
var wrappers = map[string]wrapper{
	"command": {}, "exec": {valueOptions: "a"}, "nohup": {}, "setsid": {}, "time": {}, "hyperkube": {}, "busybox": {},
	"env": {valueOptions: "u unset C chdir"}, "nice": {valueOptions: "n adjustment"}, "ionice": {valueOptions: "c class n classdata"}, "stdbuf": {valueOptions: "i o e"},
	"chroot": {operands: 1}, "chrt": {operands: 1}, "gosu": {operands: 1}, "su-exec": {operands: 1}, "taskset": {operands: 1}, "timeout": {valueOptions: "s signal k kill-after", operands: 1},
	"dumb-init": {valueOptions: "r rewrite"}, "tini": {valueOptions: "p e"},
	"go-runner": logRunner, "kube-log-runner": logRunner,
}

var logRunner = wrapper{valueOptions: "log-file log-file-size log-file-age flush-interval"}

var (
	shells = strings.Fields("sh ash bash dash ksh zsh")
	// etcdTools lists the tools in the etcd images. A Pod that runs one of them is not a member.
	etcdTools = strings.Fields("etcdctl etcdutl")
	// simpleCommands lists commands that do not start other programs.
	simpleCommands = strings.Fields(": [ awk break cat cd chmod chown continue cp curl cut date dirname df du echo exit export false find grep gzip head kill ln ls mkdir mkfifo mv pause " +
		"printf pwd read return rm sed set shift sleep sort sync tail tar tee test touch tr trap true ulimit umask unset wait wc wget")
	// etcdProxyCommands lists the subcommands that make etcd run as a proxy
	// (https://etcd.io/docs/v3.6/op-guide/grpc_proxy/).
	etcdProxyCommands = strings.Fields("gateway grpc-proxy")
)

// Executable returns the first word of a container's command, with the variables that the kubelet expands. It returns ""
// if the container uses the entrypoint of its image.
func Executable(c corev1.Container) string {
	if len(c.Command) == 0 {
		return ""
	}
	return Expand(c.Command[0], containerEnv(c), maxValueBytes)
}

// detectProgram returns the program that a container runs.
func detectProgram(c corev1.Container) program {
	r := commandParser{env: containerEnv(c), remainingBytes: maxScriptBytes}
	var words []string
	for _, word := range slices.Concat(c.Command, c.Args) {
		words = append(words, Expand(word, r.env, maxValueBytes))
	}
	if len(c.Command) > 0 {
		return r.parseCommand(words)
	}
	// An image's entrypoint often executes its arguments. Otherwise, they are the entrypoint's own arguments.
	if len(words) > 0 && !strings.HasPrefix(words[0], "-") {
		if p := r.parseCommand(words); !p.isOpaque {
			return p
		}
	}
	return program{isOpaque: true, arguments: words, env: r.env}
}

// parseCommand follows a command through wrappers and shells to the program that it ultimately runs.
func (r *commandParser) parseCommand(words []string) program {
	for isHyperkube := false; len(words) > 0; {
		name := archSuffixPattern.ReplaceAllString(path.Base(words[0]), "")
		// Older versions of hyperkube omit the "kube-" prefix.
		if isHyperkube && slices.Contains(componentNames, "kube-"+name) {
			name = "kube-" + name
		}
		w, isWrapper := wrappers[name]
		separator := slices.Index(words, "--")
		isEtcdProxy := name == Etcd && len(words) > 1 && slices.Contains(etcdProxyCommands, words[1])
		switch {
		case isEtcdProxy, slices.Contains(etcdTools, name), slices.Contains(simpleCommands, name):
			return program{name: name}
		case slices.Contains(componentNames, name):
			return program{component: name, name: name, arguments: words[1:], env: r.env}
		case slices.Contains(shells, name):
			return r.parseShell(words)
		case name == "eval":
			return r.parseScript(strings.Join(words[1:], " "), nil)
		case isWrapper:
			words = r.unwrapCommand(w, words[1:])
		case separator > 0:
			words = words[separator+1:]
		default:
			return program{isOpaque: true, name: words[0], arguments: words[1:], env: r.env}
		}
		isHyperkube = name == "hyperkube"
	}
	return program{}
}

// unwrapCommand returns the command that a wrapper runs, and records any variables that env sets.
func (r *commandParser) unwrapCommand(w wrapper, words []string) []string {
	valueOptions := strings.Fields(w.valueOptions)
	for operands := w.operands; len(words) > 0; words = words[1:] {
		variable, value, isAssignment := strings.Cut(words[0], "=")
		switch {
		case words[0] == "--":
			return words[min(len(words), 1+operands):]
		case strings.HasPrefix(words[0], "-"):
			if slices.Contains(valueOptions, strings.TrimLeft(words[0], "-")) && len(words) > 1 {
				words = words[1:]
			}
		case isAssignment:
			r.env[variable] = value
		case operands == 0:
			return words
		default:
			operands--
		}
	}
	return nil
}

// settings returns the program's flags and environment.
func (p program) settings() Settings {
	s := newSettings(p.arguments, p.env)
	if p.isOpaque && p.name != "" && len(s.flags) == 0 {
		s.IncompleteReason = "it runs " + p.name + ", whose flags cannot be determined"
	}
	return s
}
