package scaffold

import (
	"strings"
	"testing"
)

// podWith is a Pod with lines of a container.
func podWith(lines string) string {
	return "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\nspec:\n  containers:\n  - name: a\n    image: example.com/a:1\n" + lines
}

func TestSecretsAreNotCopied(t *testing.T) {
	for name, test := range map[string]struct{ lines, want string }{
		"a flag":                         {`    args: [a, "--etcd-password=hunter2"]`, `a.yaml line 8: spec.containers[0].args[1]: --etcd-password looks like a secret`},
		"a token":                        {`    command: [a, --token=abcdef]`, `spec.containers[0].command[1]: --token looks`},
		"a flag and its value apart":     {`    command: [a, --token, abcdef]`, `spec.containers[0].command[2]: token looks`},
		"a variable":                     {`    env: [{name: A, value: b}, {name: DB_PASSWORD, value: hunter2}]`, `spec.containers[0].env[1].value: DB_PASSWORD looks`},
		"a number as a password":         {`    env: [{name: PASSWORD, value: "123456789012"}]`, `PASSWORD looks`},
		"a script":                       {`    command: [sh, -c, "exec a --secret-key hunter2"]`, `--secret-key looks`},
		"a URL":                          {`    args: ["--upstream=https://me:hunter2@example.com"]`, `contains a password in a URL`},
		"a header of a probe":            {"    livenessProbe: {httpGet: {port: 1, httpHeaders: [{name: X-Any, value: Basic aHVudGVyMjpodW50ZXIy}]}}", `contains an Authorization header`},
		"another header":                 {"    livenessProbe: {httpGet: {port: 1, httpHeaders: [{name: Authorization, value: hunter2hunter2}]}}", `Authorization looks`},
		"a private key":                  {"    env: [{name: A, value: \"-----BEGIN RSA PRIVATE KEY-----\\nx\"}]", `contains a private key`},
		"a signed token":                 {`    env: [{name: A, value: eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2ln}]`, `contains a signed token`},
		"a bootstrap token":              {`    args: [join, abcdef.0123456789abcdef]`, `contains a bootstrap token`},
		"a peer of kube-vip":             {`    env: [{name: bgp_peers, value: "192.0.2.1:65000:hunter2:false"}]`, `contains the password of a BGP peer`},
		"a password of kube-vip":         {`    env: [{name: bgp_peerpass, value: hunter2}]`, `bgp_peerpass looks`},
		"a password of keepalived":       {`    env: [{name: KEEPALIVED_AUTH_PASS, value: hunter2}]`, `KEEPALIVED_AUTH_PASS looks`},
		"a password that begins with /":  {`    env: [{name: DB_PASSWORD, value: /hunter2vQz8mPqR3w==}]`, `DB_PASSWORD looks`},
		"a variable in a script":         {`    command: [sh, -c, "PGPASSWORD=hunter2 exec backup"]`, `PGPASSWORD looks`},
		"a user with a password":         {`    command: [sh, -c, "etcdctl --user root:hunter2 snapshot save /b"]`, `--user looks`},
		"the same apart":                 {`    command: [curl, -u, "me:hunter2"]`, `u looks`},
		"a token with a known prefix":    {`    env: [{name: A, value: hvs.hunter2hunter2}]`, `contains an access key`},
		"a field in JSON":                {`    env: [{name: A, value: '{"user":"me","password":"hunter2"}'}]`, `password looks`},
		"a field in YAML":                {"    env:\n    - name: A\n      value: |\n        user: me\n        secretKey: hunter2\n", `secretKey looks`},
		"a user glued to its flag":       {`    command: [sh, -c, "curl -ume:hunter2 http://example.com"]`, `contains a password for a command`},
		"a password of mysqldump":        {`    command: [sh, -c, "mysqldump -u root -phunter2 db"]`, `contains a password for a command`},
		"a configuration of haproxy":     {`    env: [{name: CONFIG, value: "stats auth admin:hunter2"}]`, `contains a password in a configuration`},
		"a configuration of keepalived":  {`    command: [sh, -c, "echo auth_pass hunter2 > /c"]`, `contains a password in a configuration`},
		"a webhook":                      {`    args: ["--to=https://hooks.slack.com/services/T0/B0/hunter2"]`, `contains a secret webhook URL`},
		"what a script reads":            {"    command: [sh, -c, 'PASSWORD=`cat /run/pw` TOKEN=$(cat /run/t) exec a -u $USER:$PASSWORD']", ""},
		"a user and a group":             {`    args: ["--user=1000:1000", "--user=root:$(PW)"]`, ""},
		"a file's name":                  {`    args: [--token-auth-file=/etc/t.csv, --service-account-signing-key-file=/etc/sa.key, --etcd-password-file=secret.txt]`, ""},
		"the name of a cluster of etcd":  {`    args: [--initial-cluster-token=etcd-1, "exec etcd --initial-cluster-token etcd-1"]`, ""},
		"a switch":                       {`    args: [--enable-bootstrap-token-auth=true, --secret-mode=false]`, ""},
		"times and numbers about tokens": {`    args: [--authentication-token-webhook-cache-ttl=2m0s, --concurrent-serviceaccount-token-syncs=5, --auth-token=simple]`, ""},
		"a peer without a password":      {`    env: [{name: bgp_peers, value: "192.0.2.1:65000::false,192.0.2.2:65000::false"}]`, ""},
		"a variable that another names":  {`    args: [--token=$(TOKEN)]`, ""},
		"controllers":                    {`    args: ["--controllers=*,bootstrapsigner,tokencleaner"]`, ""},
		"a version of a secret":          {`    env: [{name: SECRETS_VERSION, value: "1"}, {name: SECRET_REVISION, value: v2}, {name: SECRET_ROTATED_AT, value: "2026-01-31"}]`, ""},
		"settings about secrets":         {`    args: [--secret-namespace=kube-system, --secret-ttl=5m, --password-min-length=12, --enable-secrets=1, --credential-provider=vault]`, ""},
		"a secret named like a version":  {`    env: [{name: SECRET_VERSION, value: hunter2}]`, `SECRET_VERSION looks`},
		"a short number as a password":   {`    env: [{name: PASSWORD, value: "1"}]`, `PASSWORD looks`},
		"what only sounds like one":      {`    args: [--bypass=x, --compass=y, --keyboard=z]`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			folder, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(test.lines)})
			err := CheckSecrets(folder, manifests, nil)
			if test.want == "" {
				if err != nil {
					t.Errorf("error %v, want none", err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Fatalf("error %v, want %s", err, test.want)
			}
			for _, secret := range []string{"hunter2", "abcdef", "1234", "eyJ", "aHVu"} {
				if strings.Contains(strings.ReplaceAll(err.Error(), folder, ""), secret) { // whose name has digits of its own
					t.Errorf("the error shows the secret: %v", err)
				}
			}
			if !strings.Contains(err.Error(), "hostPath") {
				t.Errorf("the error does not say what to do: %v", err)
			}
		})
	}
}

func TestOnlyAllowedSecretsAreCopied(t *testing.T) {
	folder, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(`    args: [--token=abcdef, --password=hunter2]`)})
	err := CheckSecrets(folder, manifests, []string{"a.yaml:spec.containers[0].args[0]"})
	if err == nil || strings.Contains(err.Error(), "args[0]") || !strings.Contains(err.Error(), "--allow-secrets=a.yaml:spec.containers[0].args[1]") {
		t.Errorf("error %v, want one about the second alone", err)
	}
	if err := CheckSecrets(folder, manifests, []string{"a.yaml:spec.containers[0].args[0]", "a.yaml:spec.containers[0].args[1]"}); err != nil {
		t.Error(err)
	}
	err = CheckSecrets(folder, manifests, []string{"a.yaml:spec.containers[0].args[0]", "a.yaml:spec.containers[0].args[1]", "b.yaml:spec"})
	if err == nil || !strings.Contains(err.Error(), "--allow-secrets=b.yaml:spec: no suspected secret at this location") {
		t.Errorf("error %v, want one about what allows nothing", err)
	}
}

func TestKubeadmsManifestsHoldNoSecrets(t *testing.T) {
	for _, cluster := range clusters {
		for _, node := range nodes() {
			folder := "testdata/kubeadm/" + cluster + "/" + node
			if err := CheckSecrets(folder, manifestsIn(t, folder, node), nil); err != nil {
				t.Errorf("%s: %v", folder, err)
			}
		}
	}
}

func TestCheckSecrets_AcceptsMetadataOfASecret(t *testing.T) {
	folder, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(`    args: [--secrets-version=1]`)})
	if err := CheckSecrets(folder, manifests, nil); err != nil {
		t.Error(err)
	}
}

func TestCheckSecrets_TellsURLPathsFromSecrets(t *testing.T) {
	const location = "a.yaml:spec.containers[0].args[0]"
	for name, test := range map[string]struct {
		arg      string
		isSecret bool
	}{
		"a list of paths":            {arg: "--authorization-always-allow-paths=/healthz,/readyz,/livez,/metrics"},
		"one path":                   {arg: "--authorization-always-allow-paths=/healthz"},
		"wildcards and versions":     {arg: "--token-exempt-routes=/,/healthz/*,/apis/v1beta1,/.well-known/openid-configuration"},
		"paths in a script":          {arg: "exec a --authorization-always-allow-paths '/healthz,/metrics' --v=2"},
		"a token in a path":          {arg: "--secret-paths=/healthz,/hook/9f8b1c7d2e6a4053", isSecret: true},
		"base64 with a slash first":  {arg: "--token-urls=/vQzkmPqRw/TbXe", isSecret: true},
		"a long run of letters":      {arg: "--secret-paths=/qhzkvmwpxrtbnjdlgfcsyeaoui", isSecret: true},
		"a password among the paths": {arg: "--authorization-paths=/healthz,hunter", isSecret: true},
		"a password like a list":     {arg: "--password=/correct,/horse", isSecret: true},
		"a secret after the paths":   {arg: "exec a --authorization-always-allow-paths=/healthz --token=abcdef", isSecret: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(`    args: ["` + test.arg + `"]`)})
			if err := CheckSecrets(dir, manifests, nil); (err != nil) != test.isSecret {
				t.Errorf("CheckSecrets() = %v, want a secret: %t", err, test.isSecret)
			}
			// The flag is an error for a value that does not need it.
			if err := CheckSecrets(dir, manifests, []string{location}); (err == nil) != test.isSecret {
				t.Errorf("with --allow-secrets, CheckSecrets() = %v", err)
			}
		})
	}
}
