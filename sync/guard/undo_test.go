package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestExplainUnsafeUndo_NamesWhatMayDependOnAChange(t *testing.T) {
	withFlags := func(flags string) render.Manifests { return apiServerWithFlags(t, flags) }
	withTag := func(tag string) render.Manifests { return render.Manifests{podWithFlags(t, "api", apiServer, tag, "")} }
	withPod := func(program, tag, flags string) render.Manifests {
		return append(withFlags(""), podWithFlags(t, program, program, tag, flags))
	}
	withFile := func(flags string, file configmap.File) render.Manifests {
		file.Path = "file"
		return render.Manifests{podWithFiles(t, "api", apiServer, flags, file)}
	}
	text := func(data string) configmap.File { return configmap.File{Data: []byte(data)} }
	encrypted := func(digest string) configmap.File {
		return configmap.File{Encrypted: &configmap.EncryptedFile{Digest: digest}}
	}
	withContainer := func(fields, hostPath string) render.Manifests {
		return render.Manifests{parsePod(t, "api", "  containers: [{name: c, image: 'kube-apiserver:v1.37.2', "+fields+"}]\n"+
			"  volumes: [{name: v, hostPath: {path: "+hostPath+"}}]")}
	}
	const (
		program      = "command: [kube-apiserver], "
		script       = "command: [/start.sh], "
		mountsCAs    = program + "volumeMounts: [{name: v, mountPath: /etc/ssl/certs}]"
		mountsLogs   = program + "volumeMounts: [{name: v, mountPath: /var/log}]"
		configuresIt = "--authentication-config=/config/file"
		auditsIt     = "--audit-policy-file=/config/file"
	)
	for name, test := range map[string]struct {
		before, after render.Manifests
		want          string
	}{
		"another flag":          {withFlags("--v=2 --client-ca-file=/pki/a"), withFlags("--v=4 --client-ca-file=/pki/a"), ""},
		"a cipher suite":        {withFlags(""), withFlags("--tls-cipher-suites=TLS_AES_128_GCM_SHA256"), ""},
		"a patch release":       {withTag("v1.37.2"), withTag("v1.37.3"), ""},
		"a minor release":       {withTag("v1.36.2"), withTag("v1.37.3"), "cannot be undone: "},
		"an unversioned image":  {withTag("v1.37.2"), withTag("latest"), "without a version"},
		"from such an image":    {withTag("latest"), withTag("v1.37.2"), "without a version"},
		"the same such image":   {withTag("latest"), withTag("latest"), ""},
		"a flag for etcd":       {withFlags(""), withFlags("--etcd-compaction-interval=1m"), "etcd-compaction-interval"},
		"a dropped CA":          {withFlags("--client-ca-file=/pki/a"), withFlags(""), "client-ca-file"},
		"another CA":            {withFlags("--client-ca-file=/pki/a"), withFlags("--client-ca-file=/pki/b"), "client-ca-file"},
		"an earlier issuer":     {withFlags("--service-account-issuer=a"), withFlags("--service-account-issuer=b --service-account-issuer=a"), "issuer"},
		"a key for encryption":  {withFlags("--encryption-provider-config=/pki/a"), withFlags("--encryption-provider-config=/pki/b"), "encryption"},
		"a flag of etcd":        {withPod(etcd, "3.6.16", ""), withPod(etcd, "3.6.16", "--log-level=warn"), "the etcd member"},
		"an unchanged etcd":     {withPod(etcd, "3.6.16", ""), withPod(etcd, "3.6.16", ""), ""},
		"a signer's key":        {withPod(controllerManager, "v1.37.2", ""), withPod(controllerManager, "v1.37.2", "--root-ca-file=/pki/a"), "root-ca-file"},
		"a scheduler's flag":    {withPod(scheduler, "v1.37.2", ""), withPod(scheduler, "v1.37.2", "--v=4"), ""},
		"issuers in a file":     {withFile(configuresIt, text("a")), withFile(configuresIt, text("b")), "authentication-config"},
		"an audit policy":       {withFile(auditsIt, text("a")), withFile(auditsIt, text("b")), ""},
		"a certificate":         {withFile(auditsIt, text("a")), withFile(auditsIt, text("-----BEGIN CERTIFICATE-----")), "a certificate"},
		"one in a kubeconfig":   {withFile(auditsIt, text("a")), withFile(auditsIt, text("data: LS0tLS1CRUdJTiBDRVJU")), "a certificate"},
		"an encrypted Secret":   {withFile(auditsIt, encrypted("a")), withFile(auditsIt, encrypted("b")), "a Secret"},
		"a plain Secret":        {withFile(auditsIt, text("a")), withFile(auditsIt, configmap.File{Secret: true}), "a Secret"},
		"other CAs of the host": {withContainer(mountsCAs, "/a"), withContainer(mountsCAs, "/b"), "the mount /etc/ssl/certs"},
		"another log directory": {withContainer(mountsLogs, "/a"), withContainer(mountsLogs, "/b"), ""},
		"a variable":            {withContainer(program, "/a"), withContainer(program+"env: [{name: SSL_CERT_DIR, value: a}]", "/a"), "ssl-cert-dir"},
		"a script's arguments":  {withContainer(script, "/a"), withContainer(script+"args: [b]", "/a"), "the script"},
		"a script's limit":      {withContainer(script, "/a"), withContainer(script+"resources: {limits: {memory: 1Gi}}", "/a"), ""},
		"a guard's objection":   {nil, withContainer(program, "/a"), "the rule LastControlPlanePod"},
	} {
		t.Run(name, func(t *testing.T) {
			got := ExplainUnsafeUndo(Change{Before: test.before, After: test.after})
			if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
