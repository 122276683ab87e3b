package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/volumes"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeFiles creates files below dir. Each contains its own name.
func writeFiles(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		writeFile(t, filepath.Join(dir, name), name)
	}
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)))
}

// formatPod returns the manifest of a Pod that mounts each of the host paths at the same path.
func formatPod(name, command string, hostPaths ...string) string {
	var mounts, podVolumes []string
	for i, path := range hostPaths {
		mounts = append(mounts, fmt.Sprintf("{name: v%d, mountPath: %q}", i, path))
		podVolumes = append(podVolumes, fmt.Sprintf("{name: v%d, hostPath: {path: %q}}", i, path))
	}
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec:\n  hostNetwork: true\n"+
		"  containers: [{name: %[1]s, image: %[1]s, command: [%s], volumeMounts: [%s]}]\n  volumes: [%s]\n",
		name, command, strings.Join(mounts, ", "), strings.Join(podVolumes, ", "))
}

// collect returns the files of a node below dir with one Pod, and the names of those that are not its manifest.
func collect(t *testing.T, dir string, host Host, pod string) (files *fileSet, names []string) {
	t.Helper()
	m := &Manager{StateDir: dir + "/state", ManifestDir: dir + "/manifests", Volumes: volumes.New(dir + "/volumes"), Host: host}
	writeFile(t, m.ManifestDir+"/pod.yaml", pod)
	scan, err := manifestdir.New(m.ManifestDir).Scan()
	check(t, err)
	files = m.collectFiles(t.Context(), scan.Pods())
	for _, file := range files.list[1:] {
		names = append(names, strings.TrimPrefix(file.Path, dir+"/"))
	}
	slices.Sort(names)
	return files, names
}

func wantNames(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// wantReasons checks that a list names exactly the given paths, which may be relative to dir.
func wantReasons(t *testing.T, list []string, dir string, want ...string) {
	t.Helper()
	var paths []string
	for _, entry := range list {
		path, _, _ := strings.Cut(entry, " (")
		paths = append(paths, strings.TrimPrefix(path, dir+"/"))
	}
	if !slices.Equal(slices.Sorted(slices.Values(paths)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got %q, want the paths %q", list, want)
	}
}

func TestManager_CollectsMountedFiles(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "haproxy.cfg", "unmounted", "conf/a", "conf/sub/b", "conf/audit-policy.yaml", "conf/audit", "conf/audit-2026-01-01", "conf/app.log.1", "conf/events/member/snap/db")
	check(t, errors.Join(os.Symlink("sub/b", dir+"/conf/inside"), os.Symlink("../unmounted", dir+"/conf/relative"), os.Symlink(dir+"/unmounted", dir+"/conf/absolute"),
		os.Symlink("..", dir+"/conf/parent"), syscall.Mkfifo(dir+"/conf/pipe", 0o600), os.Mkdir(dir+"/conf/empty", 0o700)))
	writeFile(t, dir+"/conf/huge", strings.Repeat("x", maxFileBytes+1))

	files, names := collect(t, dir, Host{}, formatPod("app", "app, --audit-log-path="+dir+"/conf/audit", dir+"/haproxy.cfg", dir+"/conf", "/dev/null", "/var/log/app"))
	wantNames(t, names, "conf/a", "conf/audit-policy.yaml", "conf/inside", "conf/sub/b", "haproxy.cfg")
	wantReasons(t, files.omitted, dir, "conf/absolute", "conf/relative", "conf/parent", "conf/huge")
	wantReasons(t, files.excluded, dir, "conf/audit", "conf/audit-2026-01-01", "conf/app.log.1", "conf/events", "conf/pipe", "/dev/null", "/var/log/app")
	if files.directories[dir+"/conf/empty"].Mode != 0o700 {
		t.Errorf("directories = %v, want the empty one too", files.directories)
	}
}

func TestManager_KeepsASubpathWithinItsVolume(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "volume/wanted", "volume/other", "outside")
	check(t, os.Symlink("../outside", dir+"/volume/link"))
	pod := strings.NewReplacer("{name: v0, mountPath", "{name: v0, subPath: wanted, mountPath", "{name: v1, mountPath: \"", "{name: v1, subPath: link, mountPath: \"/b").
		Replace(formatPod("app", "app", dir+"/volume", dir+"/volume"))
	files, names := collect(t, dir, Host{}, pod)
	wantNames(t, names, "volume/wanted")
	wantReasons(t, files.omitted, dir, "volume/link")
}

func TestManager_NeverSearchesBroadOrOwnDirectories(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "kubelet/config.json", "kubelet/pods/a/token", "state/git/config", "perch/old-token", "volumes/a/secret", "manifests/.parked", "conf/app")
	writeFile(t, dir+"/conf/token", "hunter2\n")
	writeFile(t, dir+"/credentials/token", "hunter2")
	t.Setenv("CREDENTIALS_DIRECTORY", dir+"/credentials")
	check(t, os.Symlink("/etc", dir+"/link"))
	host := Host{KubeletDir: dir + "/kubelet", OwnDirs: []string{dir + "/perch"}, Credentials: []string{"token"}}

	t.Run("each such mount causes a warning", func(t *testing.T) {
		mounts := []string{"/", "/etc", "/var"}
		for _, name := range []string{"link", "kubelet", "kubelet/pods/a", "state", "perch/old-token", "volumes", "conf/token"} {
			mounts = append(mounts, filepath.Join(dir, name))
		}
		files, names := collect(t, dir, host, formatPod("app", "app", mounts...))
		wantNames(t, names)
		wantReasons(t, files.omitted, "//", mounts...)
	})
	t.Run("they are left out of a mount above them", func(t *testing.T) {
		_, names := collect(t, dir, host, formatPod("app", "app", dir))
		wantNames(t, names, "conf/app")
	})
}

func TestManager_NeverSavesTheSettingsFromGit(t *testing.T) {
	dir := t.TempDir()
	key := dir + "/state/settings/key"
	writeFiles(t, dir, "state/settings/key", "state/settings/applied.json", "state/other", "conf/settings/key")
	writeFile(t, dir+"/conf/app.yaml", "keyFile: "+key)
	check(t, errors.Join(os.Symlink(key, dir+"/conf/link"), os.Symlink(dir+"/state", dir+"/alias")))
	for name, test := range map[string]struct {
		pod  string
		want []string
	}{
		"mounts":                       {pod: formatPod("app", "app", dir+"/state", dir+"/state/settings", key, dir+"/alias", dir+"/conf/link")},
		"a mount above them":           {formatPod("app", "app", dir), []string{"conf/app.yaml", "conf/settings/key"}},
		"a flag":                       {formatPod("app", "app, --key="+key+", --other="+dir+"/state/other", dir+"/state"), []string{"state/other"}},
		"a flag with a link":           {pod: formatPod("app", "app, --key="+dir+"/conf/link, --other="+dir+"/alias/settings/key", dir+"/conf/link", dir+"/alias")},
		"a file that a flag has named": {formatPod("app", "app, --config="+dir+"/conf/app.yaml", dir+"/conf/app.yaml", dir+"/state"), []string{"conf/app.yaml"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, names := collect(t, dir, Host{}, test.pod)
			wantNames(t, names, test.want...)
		})
	}
}

func TestManager_LetsNoMountDisplaceOtherFiles(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "kubelet.conf", "drop-ins/sub/10-pods.conf", "drop-ins/notes", "small/haproxy.cfg")
	for i := range archive.MaxFilesBytes / maxFileBytes {
		writeFile(t, fmt.Sprint(dir, "/large/", i), "")
		check(t, os.Truncate(fmt.Sprint(dir, "/large/", i), maxFileBytes))
	}
	files, names := collect(t, dir, Host{Files: []string{dir + "/kubelet.conf"}, DropInDir: dir + "/drop-ins"}, formatPod("app", "app", dir+"/large", dir+"/small"))
	wantNames(t, names, "drop-ins/sub/10-pods.conf", "kubelet.conf", "large/0", "large/1", "large/2", "small/haproxy.cfg")
	wantReasons(t, files.omitted, dir, "large")
}

func TestFileSet_KeepsTheDescriptionReadable(t *testing.T) {
	files := &fileSet{}
	name := "/" + strings.Repeat("<", 1000) // JSON needs six bytes for this character.
	var count int
	for ; count < archive.MaxFiles && files.reserveName(name) == nil; count++ {
	}
	if count*6000 > archive.MaxIndexBytes {
		t.Errorf("%d such names were accepted", count)
	}
}

func TestMountFilter_HasNoWarningForKubeadm(t *testing.T) {
	scan, err := manifestdir.New("../../examples/testdata/cp-1").Scan()
	check(t, err)
	// kubeadm adds these mounts if the directories exist, and earlier releases mount the last two.
	extra, err := render.Parse("extra.yaml", []byte(formatPod("extra", "extra", "/etc/ca-certificates", "/etc/pki/ca-trust", "/etc/pki/tls/certs",
		"/usr/share/ca-certificates", "/usr/local/share/ca-certificates", "/etc/pki", "/usr/libexec/kubernetes/kubelet-plugins/volume/exec")))
	check(t, err)
	manifests := append(scan.Pods(), extra)
	m := &Manager{StateDir: "/var/lib/perch", ManifestDir: "/etc/kubernetes/manifests", Volumes: volumes.New(t.TempDir()), Host: Host{KubeletDir: "/var/lib/kubelet"}}
	filter := m.newMountFilter(t.Context(), manifests)
	for _, mount := range ListMounts(manifests) {
		e := filter.judgeDirectory(mount.Path, mount.Path, mount.isWritable)
		if isWanted := IsWithin(mount.Path, "/etc/kubernetes"); (e == nil) != isWanted || (e != nil && *e != exclusion{}) {
			t.Errorf("%s: exclusion = %+v", mount.Path, e)
		}
	}
	if e := filter.judgeDirectory("/var/lib/prometheus", "/var/lib/prometheus", true); e == nil || !e.mayBeNeeded {
		t.Errorf("exclusion = %+v, want a warning about another Pod's data", e)
	}
}

func TestManager_SavesALinkHoweverItIsWritten(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "conf/v2/app.yaml", "secret")
	for name, target := range map[string]string{
		"host": dir + "/conf/v2/app.yaml", "container": "/etc/app/v2/app.yaml", "detour": "../conf/v2/app.yaml", "chain": "container",
		"escape": "/etc/app/../app/../../" + dir + "/secret", "loop": "/etc/app/loop",
	} {
		check(t, os.Symlink(target, filepath.Join(dir, "conf", name)))
	}
	files, names := collect(t, dir, Host{}, strings.Replace(formatPod("app", "app", dir+"/conf"), "mountPath: \""+dir+"/conf", "mountPath: \"/etc/app", 1))
	wantNames(t, names, "conf/chain", "conf/container", "conf/detour", "conf/host", "conf/v2/app.yaml")
	wantReasons(t, files.omitted, dir, "conf/escape", "conf/loop")
	for _, file := range files.list[1:] {
		if string(file.Data) != "conf/v2/app.yaml" {
			t.Errorf("%s has the content %q", file.Path, file.Data)
		}
	}
}

func TestManager_KeepsThePlaceOfALog(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "created/audit.log", "required/audit.log")
	pod := strings.NewReplacer(`created/audit.log"}}`, `created/audit.log", type: FileOrCreate}}`, `required/audit.log"}}`, `required/audit.log", type: File}}`).
		Replace(formatPod("app", "app", dir+"/created/audit.log", dir+"/required/audit.log"))
	files, names := collect(t, dir, Host{}, pod)
	wantNames(t, names, "required/audit.log")
	if _, exists := files.directories[dir+"/created"]; !exists || files.sizeBytes != int64(len(pod)) {
		t.Errorf("got the directories %v and %d bytes, want that of the log and none of its content", files.directories, files.sizeBytes)
	}
}

func TestManager_SavesTheFilesThatTheKubeletNames(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "serving.key", "pki/ca.pem", "pki/client.pem", "pki/other.pem")
	writeFile(t, dir+"/kubeconfig", `{current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}],
clusters: [{name: a, cluster: {certificate-authority: pki/ca.pem}}], users: [{name: a, user: {client-certificate: `+dir+`/pki/client.pem}}]}`)
	files, names := collect(t, dir, Host{Kubeconfig: dir + "/kubeconfig", KubeletFiles: []string{dir + "/serving.key"}}, formatPod("app", "app"))
	wantNames(t, names, "pki/ca.pem", "pki/client.pem", "serving.key")
	wantNames(t, files.kubeletFiles, dir+"/serving.key", dir+"/pki/ca.pem", dir+"/pki/client.pem")
}

func TestManager_ExcludesNothingThatAFlagNames(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "pki/ca.crt", "pki/ca.key", "pki/notes", "conf/kept", "conf/cache/a")
	check(t, os.Symlink("/nowhere", dir+"/conf/link"))
	m := &Manager{StateDir: dir + "/state", ManifestDir: dir + "/manifests", Volumes: volumes.New(dir + "/volumes")}
	writeFile(t, m.ManifestDir+"/pod.yaml", formatPod("app", "app, --ca="+dir+"/pki/ca.crt", dir+"/pki", dir+"/conf", "/opt"))
	scan, err := manifestdir.New(m.ManifestDir).Scan()
	check(t, err)
	wantReasons(t, m.collectFiles(t.Context(), scan.Pods()).omitted, dir, "conf/link", "/opt")

	m.Config.Exclude = []string{m.ManifestDir, dir + "/pki/", dir + "/conf/cache", dir + "/conf/link", "/opt"}
	files := m.collectFiles(t.Context(), scan.Pods())
	var names []string
	for _, file := range files.list {
		names = append(names, strings.TrimPrefix(file.Path, dir+"/"))
	}
	wantNames(t, names, "manifests/pod.yaml", "pki/ca.crt", "pki/ca.key", "conf/kept")
	wantReasons(t, files.omitted, dir)
	wantReasons(t, files.excluded, dir, "pki", "conf/cache", "conf/link", "/opt")
}

func TestMountFilter_WarnsAboutADataDirectoryOnlyIfItHasContent(t *testing.T) {
	const name = "/var/lib/kubelet/volumeplugins"
	target := t.TempDir()
	if e := new(mountFilter).judgeDirectory(name, target, true); e == nil || e.mayBeNeeded || !e.keepsDirectory {
		t.Errorf("got %+v for an empty directory, want it kept without a warning", e)
	}
	writeFiles(t, target, "driver")
	if e := new(mountFilter).judgeDirectory(name, target, true); e == nil || !e.mayBeNeeded {
		t.Errorf("got %+v, want a warning", e)
	}
}
