package assembly

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestSettingsOfARestartedKubeletAreReadAgain(t *testing.T) {
	address, end := testutil.StartKubelet(t, "sh", "", "127.0.0.1:0", "--hostname-override=before")
	file := filepath.Join(t.TempDir(), "perch.yaml")
	write := func(source string) {
		text := agenttest.Header + "source: {url: " + source + "}\nkubelet: {healthz: \"http://" + address + "/healthz\", staticPodPath: /s}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("/x")
	log, _ := test.NewNullLogger()
	s := &Service{ConfigPath: file, Options: Options{Log: log}}
	c, err := config.Load(file)
	if err != nil || c.Node.Name != "before" {
		t.Fatalf("%s, %v", c.Node.Name, err)
	}
	write("/y")
	if _, err := config.Load(file); err != nil { // and it could not be run: the one before is in force
		t.Fatal(err)
	}
	for _, step := range []struct {
		name, want string
		run        func()
	}{
		{"the same runs", "", func() {}},
		{"none runs", "", end},
		{"one runs with other settings", "after", func() { _, end = testutil.StartKubelet(t, "sh", "", address, "--hostname-override=after") }},
	} {
		step.run()
		next := s.reloadKubeletSettings(&c)
		switch {
		case (next != nil) != (step.want != ""):
			t.Errorf("%s: %+v", step.name, next)
		case next != nil && (next.Node.Name != step.want || next.Source.URL != "/x"):
			t.Errorf("%s: node %s follows %s", step.name, next.Node.Name, next.Source.URL)
		case next != nil:
			c = *next
		}
	}
	end()
	testutil.StartKubelet(t, "sh", "", address, "--hostname-override=after", "--v=2")
	if next := s.reloadKubeletSettings(&c); next != nil || !c.RunningKubelet.IsRunning() {
		t.Errorf("one with the same settings makes the agent start again: %+v", next)
	}
}
