package pitfalls

import "testing"

func TestFind_UnexpandedVariables(t *testing.T) {
	const ip = "{name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}"
	for _, c := range []struct{ fields, want string }{
		{"env: [{name: B, value: 'VALUE,$(IP)'}, " + ip + "]", "variable B of container c refers to $(IP), which is defined after it"},
		{"env: [" + ip + ", {name: B, value: 'VALUE,$(IP)'}]", ""},
		{"env: [{name: B, value: '$$(IP)'}, " + ip + "]", ""},
		{"env: [{name: PATH, value: '$(PATH):/a'}]", "variable PATH of container c refers to $(PATH), which has no earlier"},
		{"env: [{name: PATH, value: /b}, {name: PATH, value: '$(PATH):/a'}]", ""},
		{"args: ['--a=$(IP)']", "the command line of container c refers to $(IP), which env does not define"},
		{"args: ['--a=$(IP)'], env: [" + ip + "]", ""},
		{"args: ['--a=$(KUBERNETES_SERVICE_HOST)']", ""},
		{"args: ['--a=${IP}'], env: [" + ip + "]", "the command line of container c refers to ${IP}, which only a shell"},
		{"args: ['--a=$IP'], env: [" + ip + "]", "the command line of container c refers to $IP, which only a shell"},
		{"args: ['--a=^a$b']", ""},
		{"command: [/bin/sh, -c, '$IP'], env: [" + ip + "]", ""},
		{"command: [sh, -c, 'echo $(hostname) $((A+1)) ${IP} $(cat /A)'], env: [" + ip + "]", ""},
		{"livenessProbe: {exec: {command: [ping, '$(IP)']}}, env: [" + ip + "]", "a probe of container c refers to $(IP), which has valueFrom"},
		{"livenessProbe: {exec: {command: [ping, '$(IP)']}}, env: [{name: IP, value: a}]", ""},
		{"livenessProbe: {httpGet: {host: '$(IP)', port: 1}}, env: [" + ip + "]", "a probe of container c refers to $(IP), but"},
		{"lifecycle: {preStop: {exec: {command: [a, '$(IP)']}}}, env: [" + ip + "]", "a lifecycle hook of container c refers to $(IP), but"},
		{"volumeMounts: [{name: v, mountPath: /a, subPath: '$(IP)'}], env: [" + ip + "]", "a mount of container c refers to $(IP), but"},
		{"volumeMounts: [{name: v, mountPath: /a, subPathExpr: '$(IP)'}], env: [" + ip + "]", ""},
	} {
		t.Run(c.fields, func(t *testing.T) {
			expectWarning(t, parsePod(t, "  containers: [{name: c, image: i, "+c.fields+"}]\n"), c.want)
		})
	}
}
