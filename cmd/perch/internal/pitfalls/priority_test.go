package pitfalls

import "testing"

func TestFind_Priority(t *testing.T) {
	const noClass, otherClass = "spec.priority is set without", "spec.priority is not the value of the class"
	for _, c := range []struct{ priority, class, want string }{
		{priority: "1000000", want: noClass},
		{priority: "2000001000", want: noClass},
		{priority: "-1", want: noClass},
		{priority: "2000001000", class: "system-cluster-critical", want: otherClass},
		{priority: "0", class: "system-node-critical", want: otherClass},
		{priority: "0"},
		{class: "system-node-critical"},
		{priority: "2000001000", class: "system-node-critical"},
		{priority: "2000000000", class: "system-cluster-critical"},
		{priority: "1000000", class: "own"},
	} {
		t.Run(c.priority+" "+c.class, func(t *testing.T) {
			spec := "  containers: [{name: c, image: i}]\n  priority: " + c.priority + "\n  priorityClassName: " + c.class + "\n"
			expectWarning(t, parsePod(t, spec), c.want)
		})
	}
}
