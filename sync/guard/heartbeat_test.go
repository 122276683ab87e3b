package guard

import "testing"

func TestListHarmfulSettings_GracePeriod(t *testing.T) {
	const flag = "--node-monitor-grace-period"
	for flags, want := range map[string]string{
		flag + "=5s":                   flag,
		flag + ", 19999ms":             flag,
		flag + "=0":                    flag,
		flag + "=1m, " + flag + "=10s": flag,
		flag + "=5s, " + flag + "=1m":  "",
		flag + "=20s":                  "",
		"'" + flag + "=$(PERIOD)'":     "",
		"--node-monitor-period=2s":     "",
	} {
		t.Run(flags, func(t *testing.T) {
			expectHarm(t, want, parsePod(t, "pod", "  containers: [{name: c, image: i, command: [kube-controller-manager, "+flags+"]}]"))
		})
	}
}
