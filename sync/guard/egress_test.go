package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
)

func TestListHarmfulSettings_EgressSockets(t *testing.T) {
	const (
		warning = "--egress-selector-config-file has a udsName in egressSelections[1]"
		proxy   = "{name: proxy, image: i, volumeMounts: [{name: empty, mountPath: /other}]"
	)
	for name, c := range map[string]struct{ socket, mount, sidecar, initContainer, want string }{
		"no mount":                {socket: "/tunnel/VALUE", want: warning},
		"a similar mount":         {socket: "/tunnel2/VALUE", mount: "{name: host, mountPath: /tunnel}", want: warning},
		"the ConfigMap":           {socket: "/config/VALUE", mount: "{name: host, mountPath: /}", want: warning},
		"an emptyDir of its own":  {socket: "/tunnel/VALUE", mount: "{name: empty, mountPath: /tunnel}", want: warning},
		"only the sidecar's":      {socket: "/other/VALUE", sidecar: proxy + "}", want: warning},
		"a host directory":        {socket: "/tunnel/s", mount: "{name: host, mountPath: /tunnel/}"},
		"a parent directory":      {socket: "/etc/kubernetes/tunnel/s", mount: "{name: host, mountPath: /etc/kubernetes, readOnly: true}"},
		"the socket itself":       {socket: "/tunnel/s", mount: "{name: host, mountPath: /tunnel/s}"},
		"inside the ConfigMap":    {socket: "/config/tunnel/s", mount: "{name: host, mountPath: /config/tunnel}"},
		"a sidecar's emptyDir":    {socket: "/tunnel/s", mount: "{name: empty, mountPath: /tunnel}", sidecar: proxy + "}"},
		"a native sidecar":        {socket: "/tunnel/s", mount: "{name: empty, mountPath: /tunnel}", initContainer: proxy + ", restartPolicy: Always}"},
		"the link /var/run":       {socket: "/var/run/tunnel/s", mount: "{name: host, mountPath: /run/tunnel}"},
		"a mount below that link": {socket: "/run/tunnel/s", mount: "{name: host, mountPath: /var/run/tunnel}"},
		"an abstract socket":      {socket: "@tunnel"},
		"the host's root":         {socket: "/proc/1/root/tunnel/s"},
		"its own script":          {socket: "/own/s"},
	} {
		t.Run(name, func(t *testing.T) {
			content := "egressSelections:\r\n- {name: etcd, connection: {proxyProtocol: Direct}}\r\n" +
				"- {name: cluster, connection: {proxyProtocol: GRPC, transport: {uds: {udsName: '" + c.socket + "'}}}}\r\n"
			dir := configmap.Directory{Files: []configmap.File{{Path: "egress.yaml", Secret: true, Data: []byte(content)}}}
			command := "kube-apiserver, --egress-selector-config-file=/config/egress.yaml"
			if c.socket == "/own/s" {
				command = "sh, -c, 'proxy --uds-name=/own/s & exec " + strings.ReplaceAll(command, ",", "") + "'"
			}
			m := parsePod(t, "pod", "  containers: [{name: c, image: i, command: ["+command+"], "+
				"volumeMounts: [{name: v, mountPath: /config}, "+c.mount+"]}, "+c.sidecar+"]\n"+
				"  initContainers: ["+c.initContainer+"]\n"+
				"  volumes: [{name: v, hostPath: {path: "+dir.Path()+"}}, {name: host, hostPath: {path: /host}}, {name: empty, emptyDir: {}}]")
			m.Volumes = []configmap.Directory{dir}
			expectHarm(t, c.want, m)
		})
	}
}
