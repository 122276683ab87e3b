package kubelet_test

import (
	"testing"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestIsMissingProgram_RecognizesTheTextsOfCrun(t *testing.T) {
	for message, want := range map[string]bool{
		"executable file `app` not found in $PATH: No such file or directory":            true,
		"executable file `/app` not found: No such file or directory":                    true,
		"open executable: Operation not permitted":                                       true,
		"the path `/etc/hosts` exists but it is not executable: Operation not permitted": true,
		"the path `/etc` is not a regular file: Operation not permitted":                 true,
		"cannot find `` in $PATH: No such file or directory":                             true,
		"open `/root/app`: Permission denied":                                            true,
		"open `app`: Permission denied":                                                  true,
		"open `/etc/hosts/app`: Not a directory":                                         true,
		"open `/running/app`: Too many levels of symbolic links":                         true,

		"open `/sys/fs/cgroup/kubepods.slice`: Permission denied":                false,
		"open `/run/crun/.cache/seccomp`: Not a directory":                       false,
		"open `/var/lib/containers/storage/overlay/1/merged`: Permission denied": false,
		"open `cpu.max`: No such file or directory":                              false,
		"open `/app`: Too many open files":                                       false,
		"mount `/a` to `b`: Not a directory":                                     false,
	} {
		if got := kubelet.IsMissingProgram("container create failed: " + message + "\n"); got != want {
			t.Errorf("IsMissingProgram(%q) = %t, want %t", message, got, want)
		}
	}
}
