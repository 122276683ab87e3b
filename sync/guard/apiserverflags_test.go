package guard

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// podWithFlags returns a Pod that runs a program. It mounts the host's /pki at both /pki and /keys.
func podWithFlags(t *testing.T, name, program, tag, flags string) render.Manifest {
	t.Helper()
	command, err := json.Marshal(append([]string{program}, strings.Fields(flags)...))
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := render.Parse(name+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system}
spec:
  containers:
  - {name: main, image: "%s:%s", command: %s, volumeMounts: [{name: pki, mountPath: /pki}, {name: pki, mountPath: /keys}]}
  volumes: [{name: pki, hostPath: {path: /pki}}]
`, name, program, tag, command))
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}

func apiServerWithFlags(t *testing.T, flags string) render.Manifests {
	t.Helper()
	return render.Manifests{podWithFlags(t, "api", apiServer, "v1.37.2", flags)}
}

func TestObjections_APIServerFlags(t *testing.T) {
	const (
		issuerA, issuerB = "--service-account-issuer=a ", "--service-account-issuer=b "
		keyA, keyB       = "--service-account-key-file=/pki/a.pub ", "--service-account-key-file=/pki/b.pub "
		signA, signB     = "--service-account-signing-key-file=/pki/a.key ", "--service-account-signing-key-file=/pki/b.key "
		encrypted        = "--encryption-provider-config=/pki/encryption.yaml "
	)
	for name, tt := range map[string]struct {
		before, after string
		isRepair      bool
		dropped       string
	}{
		"the issuer is replaced":                    {before: issuerA, after: issuerB, dropped: issuerA},
		"an issuer is added in front":               {before: issuerA, after: issuerB + issuerA},
		"the first of two issuers is dropped":       {before: issuerA + issuerB, after: issuerB, dropped: issuerA},
		"the second of two issuers is dropped":      {before: issuerA + issuerB, after: issuerA, dropped: issuerB},
		"the flag is spelled differently":           {before: issuerA, after: "--service_account_issuer a"},
		"the issuer moves into a variable":          {before: issuerA, after: "--service-account-issuer=$(ISSUER)"},
		"the issuer moves out of a variable":        {before: "--service-account-issuer=$(ISSUER)", after: issuerA},
		"an issuer from a variable is dropped":      {before: issuerA + "--service-account-issuer=$(OLD)", after: issuerA, dropped: "--service-account-issuer=$(OLD)"},
		"the next flags cannot be read":             {before: issuerA + encrypted, after: "$(FLAGS)"},
		"audiences replace the default":             {before: issuerA, after: issuerA + "--api-audiences=x", dropped: "--api-audiences=a"},
		"audiences include the default":             {before: issuerA, after: issuerA + "--api-audiences=x,a --api-audiences=y"},
		"a key is replaced":                         {before: keyA, after: keyB, dropped: keyA},
		"a key is added":                            {before: keyA, after: keyB + keyA},
		"a key is mounted elsewhere":                {before: keyA, after: "--service-account-key-file=/keys/a.pub"},
		"encryption is dropped":                     {before: encrypted, dropped: "--encryption-provider-config"},
		"encryption is emptied by a later flag":     {before: encrypted, after: encrypted + "--encryption-provider-config=", dropped: "--encryption-provider-config"},
		"encryption is enabled":                     {after: encrypted},
		"encryption gets another file":              {before: encrypted, after: "--encryption-provider-config=/pki/next.yaml"},
		"the etcd prefix changes":                   {after: "--etcd-prefix=/other", dropped: "--etcd-prefix=/registry"},
		"the default etcd prefix is spelled out":    {after: "--etcd-prefix=registry/"},
		"a repair restores a replaced issuer":       {before: issuerB, after: issuerA, isRepair: true},
		"a repair drops an issuer that signs none":  {before: issuerA + issuerB, after: issuerA, isRepair: true},
		"a repair undoes a rotation of the issuer":  {before: issuerB + issuerA, after: issuerA, isRepair: true, dropped: issuerB},
		"a repair restores a replaced key":          {before: signB + keyB, after: signA + keyA, isRepair: true},
		"a repair drops a key that signs no tokens": {before: signA + keyA + keyB, after: signA + keyA, isRepair: true},
		"a repair undoes a rotation of the key":     {before: signB + keyA + keyB, after: signA + keyA, isRepair: true, dropped: keyB},
		"a repair drops encryption":                 {before: encrypted, isRepair: true, dropped: "--encryption-provider-config"},
		"a repair restores the confirmed data":      {before: "--etcd-prefix=/other", isRepair: true},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			for flag := range strings.FieldsSeq(tt.dropped) {
				server := "kube-system/api 1.37.2"
				if name, _, _ := strings.Cut(flag[2:], "="); IsRepeatable(name) { // These are the flags about tokens.
					server = "kube-system/api"
				}
				want = append(want, server+" without "+flag)
			}
			change := Change{Before: apiServerWithFlags(t, tt.before), After: apiServerWithFlags(t, tt.after), IsDriftRepair: tt.isRepair}
			objects(t, change, nodeselect.VersionSkew, want...)
		})
	}
	t.Run("a renamed Pod is compared with its predecessor", func(t *testing.T) {
		renamed := render.Manifests{podWithFlags(t, "other", apiServer, "v1.37.2", "")}
		objects(t, Change{Before: apiServerWithFlags(t, encrypted), After: renamed}, nodeselect.VersionSkew,
			"kube-system/other 1.37.2 without --encryption-provider-config")
	})
}

func TestCheck_RefusesToMoveAResourceToAnotherEtcd(t *testing.T) {
	const main, override = "--etcd-servers=https://a:2379", " --etcd-servers-overrides="
	for _, c := range []struct {
		before, after string
		objections    int
	}{
		{"", override + "/pods#https://b:2379", 1},
		{override + "/pods#https://b:2379", "", 1},
		{override + "/pods#https://b:2379", override + "/pods#https://c:2379", 1},
		{override + "/pods#https://b:2379", override + "/pods#https://c:2379;https://b:2379", 0},
		{"", override + "/pods#https://a:2379", 0},
		{"", override + "/events#https://b:2379,coordination.k8s.io/leases#https://c:2379", 0},
	} {
		if got := Check(Change{Before: apiServerWithFlags(t, main+c.before), After: apiServerWithFlags(t, main+c.after)}); len(got) != c.objections {
			t.Errorf("from %q to %q: %v", c.before, c.after, got)
		}
	}
}

func TestCheck_AdvisesStepsThatOtherAPIServersAccept(t *testing.T) {
	const issuerA, issuerB = "--service-account-issuer=a ", "--service-account-issuer=b "
	for name, c := range map[string]struct{ before, after, want string }{
		"an issuer is replaced":      {issuerA, issuerB, "; add the new issuer last, move it to the top in a second commit that is a barrier"},
		"a former issuer is dropped": {issuerB + issuerA, issuerB, "; drop it only after its tokens have been replaced"},
		"a key is replaced":          {"--service-account-key-file=/pki/a", "--service-account-key-file=/pki/b", "sign with it in a second commit that is a barrier"},
		"encryption is turned off":   {"--encryption-provider-config=/pki/a", "", "append the identity provider if the configuration lacks it"},
	} {
		t.Run(name, func(t *testing.T) {
			got := Check(Change{Before: apiServerWithFlags(t, c.before), After: apiServerWithFlags(t, c.after)})
			if len(got) != 1 || !strings.Contains(got[0].Reason, c.want) {
				t.Errorf("got %v, want one objection with %q", got, c.want)
			}
		})
	}
}
