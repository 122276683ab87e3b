package controlplane

import (
	"path"
	"slices"
)

// Invocation is a command line that runs a component without a shell or an image's entrypoint, so that its arguments can
// be edited. Variables such as $(NAME) are not expanded.
type Invocation struct {
	// Program holds any wrappers, such as nice, followed by the component's executable.
	Program   []string
	Arguments []string
}

// Invocation returns the component's command line. It omits kube-log-runner, so that the output goes to the container's
// log. It returns false if a script or the image's entrypoint starts the component.
func (c Component) Invocation() (Invocation, bool) {
	all := slices.Concat(c.Container.Command, c.Container.Args)
	parser := commandParser{env: map[string]string{}}
	for words := all; len(words) > 0; {
		name := archSuffixPattern.ReplaceAllString(path.Base(words[0]), "")
		if name == c.Name {
			end := len(all) - len(words) + 1
			return Invocation{Program: all[:end:end], Arguments: all[end:]}, true
		}
		w, isWrapper := wrappers[name]
		if !isWrapper {
			break
		}
		words = parser.unwrapCommand(w, words[1:])
		if w == logRunner {
			all = words
		}
	}
	return Invocation{}, false
}

// Expand expands the container's environment variables in a word of its command line, as the kubelet does.
func (c Component) Expand(word string) string {
	return Expand(word, containerEnv(c.Container), maxValueBytes)
}
