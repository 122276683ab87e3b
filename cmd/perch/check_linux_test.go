package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck_UsesTheProxyOfTheService(t *testing.T) {
	const serviceProxy, shellProxy = "http://user:secret@127.0.0.1:1", "http://127.0.0.1:2"
	service := exec.CommandContext(t.Context(), "sh", "-c", "echo; read -r line")
	service.Env = []string{"HTTPS_PROXY=" + serviceProxy}
	if _, err := service.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	started, err := service.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = service.Wait() })
	if _, err := started.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		pid                            int
		config, wantProxy, wantNoProxy string
	}{
		"the service runs":      {service.Process.Pid, "perch.yaml", serviceProxy, ""},
		"it is stopped":         {0, "perch.yaml", shellProxy, "*"},
		"another configuration": {service.Process.Pid, "other.yaml", shellProxy, "*"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			script := fmt.Sprintf("#!/bin/sh\necho 'LoadState=loaded\nMainPID=%d\nExecStart=perch run --config %s/perch.yaml'\n", c.pid, dir)
			if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			for name, value := range map[string]string{"PATH": dir, "HTTPS_PROXY": shellProxy, "no_proxy": "*", "https_proxy": "", "HTTP_PROXY": "", "http_proxy": "", "NO_PROXY": ""} {
				t.Setenv(name, value)
			}
			// The configuration is missing, so no check connects anywhere.
			_, stdout, stderr := runMain("check", "--config", filepath.Join(dir, c.config))
			if os.Getenv("HTTPS_PROXY") != c.wantProxy || os.Getenv("no_proxy") != c.wantNoProxy || strings.Contains(stdout+stderr, "secret") {
				t.Errorf("HTTPS_PROXY=%s no_proxy=%s\n%s%s", os.Getenv("HTTPS_PROXY"), os.Getenv("no_proxy"), stdout, stderr)
			}
		})
	}
}
