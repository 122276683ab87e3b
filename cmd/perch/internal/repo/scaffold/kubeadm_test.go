package scaffold

import (
	"slices"
	"testing"
)

func TestGenerateKubeadmConfig_ReadsEveryFormOfFlag(t *testing.T) {
	for name, test := range map[string]struct {
		command string
		want    string
		omitted []string
	}{
		"a short flag is not the value of the previous flag": {
			command: "[kube-scheduler, --config=/a, -v=2]",
			want:    "scheduler:\n  extraArgs:\n  - name: config\n    value: /a\n  - name: v\n    value: \"2\"\n",
		},
		"a value may be a separate word, and underscores equal hyphens": {
			command: "[kube-scheduler, --leader_elect, --config, /a]",
			want:    "scheduler:\n  extraArgs:\n  - name: config\n    value: /a\n",
		},
		"the options of a shell are not flags of the program": {
			command: "[sh, -c, exec kube-scheduler --config=/a]",
			omitted: []string{"kube-scheduler --config: is set in a script"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, set := pods(t, "cp-1", map[string]string{"a.yaml": podWith("    command: " + test.command + "\n")})
			if got, err := GenerateKubeadmConfig("cp-1", set); err != nil || string(got) != test.want {
				t.Errorf("got\n%s\nwant\n%s\nerror %v", got, test.want, err)
			}
			if got := ListKubeadmOmissions("cp-1", set); !slices.Equal(got, test.omitted) {
				t.Errorf("omitted %q, want %q", got, test.omitted)
			}
		})
	}
}
