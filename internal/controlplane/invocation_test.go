package controlplane

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestComponent_Invocation(t *testing.T) {
	for _, c := range []struct {
		name, command, args string
		// want separates the program from its arguments with "|". It is empty if there is no direct invocation.
		want string
	}{
		{"a command", "kube-apiserver --v=2", "--a", "kube-apiserver | --v=2 --a"},
		{"arguments for the entrypoint", "", "/usr/local/bin/kube-apiserver --v=2", "/usr/local/bin/kube-apiserver | --v=2"},
		{"wrappers", "env A=b nice -n 5 kube-apiserver --v=2", "", "env A=b nice -n 5 kube-apiserver | --v=2"},
		{"the log runner is omitted", "/go-runner --log-file=/var/log/a.log --also-stdout", "/bin/kube-apiserver --v=2", "/bin/kube-apiserver | --v=2"},
		{"a shell", "sh -c kube-apiserver", "", ""},
		{"an unknown wrapper", "launch -- kube-apiserver", "", ""},
		{"only flags", "", "--v=2", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			component := Component{Name: APIServer, Container: corev1.Container{Command: strings.Fields(c.command), Args: strings.Fields(c.args)}}
			got := ""
			if invocation, isDirect := component.Invocation(); isDirect {
				got = strings.Join(invocation.Program, " ") + " | " + strings.Join(invocation.Arguments, " ")
			}
			if got != c.want {
				t.Errorf("Invocation() = %q, want %q", got, c.want)
			}
		})
	}
}

func TestSplitCommand_QuotesButNoShell(t *testing.T) {
	for text, want := range map[string][]string{
		"haproxy -c  -f /a.cfg\n":   {"haproxy", "-c", "-f", "/a.cfg"},
		`sh -c 'a | b $C' "d e"\ f`: {"sh", "-c", "a | b $C", "d e f"},
		`check --ip=$(POD_IP) ~ *`:  {"check", "--ip=$(POD_IP)", "~", "*"},
		"":                          nil,
		"a | b":                     nil,
		"a; b":                      nil,
		"a > b":                     nil,
		"a $B":                      nil,
		"a `b`":                     nil,
		"a $(b c)":                  nil,
		"a 'b":                      nil,
	} {
		if got, err := SplitCommand(text); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("SplitCommand(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}
