package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
)

func TestCheck_ValidatesBackups(t *testing.T) {
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	recipients := "recipients: [" + identity.Recipient().String() + "], "
	s3 := func(url string) string {
		return recipients + `destinations: [{s3: {url: "` + url + `", accessKeyIDFile: id, secretAccessKeyFile: /secret}}]`
	}
	for section, want := range map[string]string{
		`schedule: "0 */6 * * *", retention: {age: 720h}, ` + s3("https://s3.example.com/bucket/prod/"): "",
		"schedule: 6h":                                                      "backup.schedule: invalid schedule",
		"retention: {count: -1}":                                            "backup.retention.count: must be at least 1",
		"retention: {count: 0, age: 1d12h}":                                 "",
		"retention: {age: 1 month}":                                         "backup.retention.age: must be a duration such as 30d",
		"retention: {age: 30}":                                              "a duration requires a unit",
		"keep: 3":                                                           "use retention: {count: 8}",
		"destinations: [{directory: /a}]":                                   "backup.recipients: is required",
		"recipients: [age1short]":                                           "backup.recipients[0]: must be one public key",
		"recipients: [" + identity.String() + "]":                           "backup.recipients[0]: is a private key",
		recipients + "destinations: [{}]":                                   "must have either directory or s3",
		recipients + "destinations: [{directory: a}]":                       "must be an absolute path",
		recipients + "destinations: [{directory: /a}, {directory: /a/}]":    "backup.destinations[1]: repeats an earlier destination",
		recipients + "destinations: [{directory: /var/lib/perch/backups/}]": "must be outside state.dir",
		s3("s3://bucket"):                                                   "backup.destinations[0].s3.url: must have the form https://HOST/BUCKET",
		s3("https://s3.example.com"):                                        "must have the name of a bucket",
		s3("https://id:hunter2@s3.example.com/bucket"):                      "must have no credentials",
	} {
		path := filepath.Join(t.TempDir(), "perch.yaml")
		content := "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\nsource: {url: https://git.example.com/fleet.git}\nbackup: {" + section + "}\n"
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		var got string
		if _, err := Check(path, nil); err != nil {
			got = err.Error()
		}
		hasLine := strings.Contains(got, "perch.yaml line 4") || strings.HasSuffix(want, "is required") // A missing field has no line.
		isExpected := got == want || (want != "" && strings.Contains(got, want) && hasLine)
		if !isExpected || strings.Contains(got, "hunter2") || strings.Contains(got, identity.String()) {
			t.Errorf("backup: {%s}: error = %q, want %q with its line and no secret", section, got, want)
		}
	}
}

func TestListDiskThresholds(t *testing.T) {
	memory := map[string]string{"memory.available": "1Gi"}
	for name, test := range map[string]struct {
		file  kubeletv1beta1.KubeletConfiguration
		flags map[string]string
		want  []string
	}{
		"defaults":          {want: []string{"10%", "15%"}},
		"replaced defaults": {file: kubeletv1beta1.KubeletConfiguration{EvictionHard: memory}},
		"merged defaults":   {file: kubeletv1beta1.KubeletConfiguration{EvictionHard: memory, MergeDefaultEvictionSettings: new(true)}, want: []string{"10%", "15%"}},
		"a soft threshold":  {file: kubeletv1beta1.KubeletConfiguration{EvictionSoft: map[string]string{"nodefs.available": "20%"}}, want: []string{"10%", "15%", "20%"}},
		"a flag":            {flags: map[string]string{"eviction-hard": "memory.available<1Gi,nodefs.available<5Gi"}, want: []string{"5Gi"}},
	} {
		if got := listDiskThresholds(test.file, test.flags); !slices.Equal(got, test.want) {
			t.Errorf("%s: thresholds = %q, want %q", name, got, test.want)
		}
	}
}

func TestPodRules_ListsMemoryThresholds(t *testing.T) {
	file := kubeletv1beta1.KubeletConfiguration{EvictionSoft: map[string]string{"memory.available": "10%"}}
	got := newPodRules(file, map[string]string{"eviction-hard": "memory.available<1Gi,nodefs.available<5Gi"}).MemoryThresholds
	if want := []string{"10%", "1Gi"}; !slices.Equal(got, want) {
		t.Errorf("thresholds = %q, want %q", got, want)
	}
}
