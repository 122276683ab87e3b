package guard

import (
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
)

func TestListHarmfulSettings_PodSecurity(t *testing.T) {
	const flag = "--admission-control-config-file"
	for _, c := range []struct{ plugin, flags, want string }{
		{plugin: "configuration: {defaults: {enforce: baseline}, exemptions: {namespaces: [other]}}", want: flag},
		{plugin: "path: own", want: flag},
		{plugin: "path: /config/own", want: flag},
		{plugin: "path: missing"},
		{plugin: "path: own", flags: "'--disable-admission-plugins=A,PodSecurity', --disable-admission-plugins=B"},
		{plugin: "path: own, configuration: {defaults: {enforce: privileged}}"},
		{plugin: "configuration: {defaults: {warn: restricted}}"},
		{plugin: "configuration: {defaults: {enforce: baseline}, exemptions: {namespaces: [kube-system]}}"},
		{plugin: "configuration: {defaults: {enforce: baseline}, exemptions: {usernames: ['" + daemonSetUser + "']}}"},
	} {
		t.Run(c.plugin+c.flags, func(t *testing.T) {
			expectHarm(t, c.want, podWithFiles(t, "api", apiServer, flag+"=/config/main, "+c.flags,
				configmap.File{Path: "main", Data: []byte("plugins:\r\n- {name: Other, configuration: {}}\r\n- {name: PodSecurity, " + c.plugin + "}\r\n")},
				configmap.File{Path: "own", Secret: true, Data: []byte(`{"defaults": {"enforce": "restricted"}}`)}))
		})
	}
}
