package config

import "testing"

func TestAgentConfiguration_StatusDir(t *testing.T) {
	for given, want := range map[State]string{
		{}:                                   "/var/log/perch",
		{StatusDir: "none"}:                  "none",
		{StatusDir: "relative"}:              "relative",
		{Dir: "/srv/a"}:                      "none",
		{Dir: "/srv/a", StatusDir: "/srv/b"}: "/srv/b",
	} {
		c := AgentConfiguration{State: given}
		c.setDefaults()
		isRejected := c.validate().HasProblemAt("state.statusDir")
		if c.State.StatusDir != want || isRejected != (want == "relative") {
			t.Errorf("%+v: got %q, rejected = %t; want %q", given, c.State.StatusDir, isRejected, want)
		}
	}
}
