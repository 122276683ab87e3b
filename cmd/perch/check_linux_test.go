package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck_UsesTheProxyOfTheService(t *testing.T) {
	const serviceProxy, shellProxy = "http://user:secret@127.0.0.1:1", "http://127.0.0.1:2"
	pid := startProcess(t, "HTTPS_PROXY="+serviceProxy)
	for name, c := range map[string]struct {
		pid                            int
		config, wantProxy, wantNoProxy string
	}{
		"the service runs":      {pid, "perch.yaml", serviceProxy, ""},
		"it is stopped":         {0, "perch.yaml", shellProxy, "*"},
		"another configuration": {pid, "other.yaml", shellProxy, "*"},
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
