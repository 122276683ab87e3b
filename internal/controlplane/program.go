package controlplane

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// program is what a container runs, as far as its command says it.
type program struct {
	component string // empty: none that is known
	opaque    bool   // it may be one all the same: a script, or the image's own entry point
	name      string // of what is started; empty: the image says it
	arguments []string
	env       map[string]string
}

// wrapper runs the program that follows its options.
type wrapper struct {
	valued   string // options whose value is a word of its own
	operands int    // how many words stand before the program
}

// wrappers are those that manifests use. kube-log-runner, formerly go-runner, is what the images of Kubernetes start
// (k8s.io/component-base/logs/kube-log-runner); kops uses it too.
var wrappers = map[string]wrapper{
	"command": {}, "exec": {valued: "a"}, "nohup": {}, "setsid": {}, "time": {}, "hyperkube": {}, "busybox": {},
	"env": {valued: "u unset C chdir"}, "nice": {valued: "n adjustment"}, "ionice": {valued: "c class n classdata"}, "stdbuf": {valued: "i o e"},
	"chroot": {operands: 1}, "chrt": {operands: 1}, "gosu": {operands: 1}, "su-exec": {operands: 1}, "taskset": {operands: 1}, "timeout": {valued: "s signal k kill-after", operands: 1},
	"dumb-init": {valued: "r rewrite"}, "tini": {valued: "p e"},
	"go-runner": logRunner, "kube-log-runner": logRunner,
}

var logRunner = wrapper{valued: "log-file log-file-size log-file-age flush-interval"}

var (
	shells = strings.Fields("sh ash bash dash ksh zsh")
	// tools are in etcd's images. A Pod that runs them is no member.
	tools = strings.Fields("etcdctl etcdutl")
	// ordinary programs start no other.
	ordinary = strings.Fields(": [ awk break cat cd chmod chown continue cp curl cut date dirname df du echo exit export false find grep gzip head kill ln ls mkdir mkfifo mv pause " +
		"printf pwd read return rm sed set shift sleep sort sync tail tar tee test touch tr trap true ulimit umask unset wait wc wget")
	// proxies are what the program etcd is with such a first argument (https://etcd.io/docs/v3.6/op-guide/grpc_proxy/).
	proxies = strings.Fields("gateway grpc-proxy")
)

// programOf returns what a container runs.
func programOf(c corev1.Container) program {
	r := reader{env: environment(c), left: longestScripts}
	var words []string
	for _, word := range slices.Concat(c.Command, c.Args) {
		words = append(words, Expand(word, r.env, longestValue))
	}
	if len(c.Command) > 0 {
		return r.program(words)
	}
	// The image's entry point often runs its arguments, or they are its own.
	if len(words) > 0 && !strings.HasPrefix(words[0], "-") {
		if p := r.program(words); !p.opaque {
			return p
		}
	}
	return program{opaque: true, arguments: words, env: r.env}
}

// program follows the words of a command to what it runs in the end.
func (r *reader) program(words []string) program {
	for hyper := false; len(words) > 0; {
		name := machine.ReplaceAllString(path.Base(words[0]), "")
		if hyper && slices.Contains(all, "kube-"+name) { // as older ones call them
			name = "kube-" + name
		}
		wraps, isWrapper := wrappers[name]
		end := slices.Index(words, "--")
		switch {
		case name == Etcd && len(words) > 1 && slices.Contains(proxies, words[1]), slices.Contains(tools, name), slices.Contains(ordinary, name):
			return program{name: name}
		case slices.Contains(all, name):
			return program{component: name, name: name, arguments: words[1:], env: r.env}
		case slices.Contains(shells, name):
			return r.shell(words)
		case name == "eval":
			return r.script(strings.Join(words[1:], " "), nil)
		case isWrapper:
			words = r.wrapped(wraps, words[1:])
		case end > 0:
			words = words[end+1:]
		default:
			return program{opaque: true, name: words[0], arguments: words[1:], env: r.env}
		}
		hyper = name == "hyperkube"
	}
	return program{}
}

// wrapped returns the command that a wrapper runs, and takes the variables that env sets.
func (r *reader) wrapped(w wrapper, words []string) []string {
	valued := strings.Fields(w.valued)
	for operands := w.operands; len(words) > 0; words = words[1:] {
		variable, value, sets := strings.Cut(words[0], "=")
		switch {
		case words[0] == "--":
			return words[min(len(words), 1+operands):]
		case strings.HasPrefix(words[0], "-"):
			if slices.Contains(valued, strings.TrimLeft(words[0], "-")) && len(words) > 1 {
				words = words[1:]
			}
		case sets:
			r.env[variable] = value
		case operands == 0:
			return words
		default:
			operands--
		}
	}
	return nil
}

// settings are what the program is told.
func (p program) settings() Settings {
	s := newSettings(p.arguments, p.env)
	if p.opaque && p.name != "" && len(s.flags) == 0 {
		s.Hidden = "it runs " + p.name + ", whose flags cannot be read"
	}
	return s
}
