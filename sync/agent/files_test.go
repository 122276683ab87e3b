package agent_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

const podWithHostFiles = `apiVersion: v1
kind: Pod
metadata: {name: a, namespace: kube-system}
spec:
  containers:
  - name: kube-apiserver
    image: kube-apiserver:v1.37.2
    command: [kube-apiserver, --client-ca-file=/data/ca.crt, --audit-log-path=/data/audit, --authentication-config=/data/never]
    volumeMounts: [{name: data, mountPath: /data}]
  - name: app
    image: app
    command: [app, --pid-file=/data/pid, --config=/settings/app.conf]
    volumeMounts: [{name: data, mountPath: /data}, {name: data, mountPath: /settings, readOnly: true}]
  volumes:
  - {name: data, hostPath: {path: HOST/data, type: DirectoryOrCreate}}
  - {name: untyped, hostPath: {path: HOST/untyped}}
  - {name: directory, hostPath: {path: HOST/plugins, type: Directory}}
  - {name: log, hostPath: {path: HOST/logs/log, type: FileOrCreate}}
  - {name: hidden, hostPath: {path: HOST/hidden, type: File}}
`

// sandbox is the host of an agent that cannot see one file.
type sandbox struct{}

func (sandbox) FindAccessProblems() []lifecycle.Advice { return nil }
func (sandbox) IsHidden(path string) bool              { return filepath.Base(path) == "hidden" }

func TestAgent_WarnsAboutAPathThatHasDisappeared(t *testing.T) {
	for removed, wantWarning := range map[string]bool{
		"data/ca.crt": true, "data/app.conf": true, "untyped": true, "plugins": true, "logs": true,
		"data/audit": false, "data/pid": false, "logs/log": false, "hidden": false,
	} {
		t.Run(removed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				host, dir, stateDir := t.TempDir(), t.TempDir(), t.TempDir()
				err := os.WriteFile(dir+"/a.yaml", []byte(strings.ReplaceAll(podWithHostFiles, "HOST", host)), 0o600)
				for _, name := range []string{"data/ca.crt", "data/app.conf", "data/audit", "data/pid", "untyped", "plugins/a", "logs/log", "hidden"} {
					path := filepath.Join(host, name)
					err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600))
				}
				path, moved := filepath.Join(host, removed), filepath.Join(host, "moved")
				removal := make(chan error, 1)
				time.AfterFunc(10*time.Minute, func() { removal <- os.Rename(path, moved) })

				warnings := collectFileWarnings(t, dir, stateDir)
				if (warnings != "") != wantWarning || strings.Contains(warnings, "disappeared: "+path+";") != wantWarning {
					t.Errorf("got %q, want a warning = %t", warnings, wantWarning)
				}
				if again := collectFileWarnings(t, dir, stateDir); again != warnings {
					t.Errorf("the next agent has the warnings %q, want %q", again, warnings)
				}
				if err := errors.Join(err, <-removal, os.Rename(moved, path)); err != nil {
					t.Fatal(err)
				}
				if warnings := collectFileWarnings(t, dir, stateDir); warnings != "" {
					t.Errorf("got %q after the path is back", warnings)
				}
			})
		})
	}
}

// collectFileWarnings runs a new agent for less time than lies between its polls.
func collectFileWarnings(t *testing.T, dir, stateDir string) (warnings string) {
	t.Helper()
	store, err := state.Open(stateDir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // Only the lock is released.
	log := logrus.New()
	log.SetLevel(logrus.PanicLevel)
	a := newWiring(t, dir, unreachableGit{}, store, log)
	a.forAgent.DirWatcher = neverChanges
	a.forAgent.Host = sandbox{}
	a.rebuild()
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	a.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, nil)
	for _, warning := range store.LastSync().Warnings {
		if warning.Kind == state.WarningFiles {
			warnings += warning.Message
		}
	}
	return warnings
}

func TestAgent_TellsADirectoryFromAReplacedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, dir, stateDir := t.TempDir(), t.TempDir(), t.TempDir()
		manifest := []byte(strings.ReplaceAll(podWithHostFiles+"  - {name: logs, hostPath: {path: HOST/logs}}\n", "HOST", host))
		if err := errors.Join(os.WriteFile(dir+"/a.yaml", manifest, 0o600), os.Mkdir(host+"/logs", 0o700), os.WriteFile(host+"/untyped", nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if warnings := collectFileWarnings(t, dir, stateDir); warnings != "" {
			t.Errorf("got %q although nothing is missing", warnings)
		}
		if err := errors.Join(os.Remove(host+"/untyped"), os.Mkdir(host+"/untyped", 0o700), os.WriteFile(dir+"/a.yaml.bak", manifest, 0o600)); err != nil {
			t.Fatal(err)
		}
		if warnings := collectFileWarnings(t, dir, stateDir); !strings.Contains(warnings, ": "+host+"/untyped;") || !strings.Contains(warnings, "a.yaml.bak") {
			t.Errorf("got %q, want the replaced file and the copy of the manifest", warnings)
		}
	})
}
