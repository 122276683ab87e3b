package rehearsal

import "testing"

func TestRehearser_RespectsTheKubeletsMemoryThreshold(t *testing.T) {
	for name, test := range map[string]struct {
		thresholds []string
		hasRoom    bool
	}{
		"the default":         {[]string{"100Mi"}, true},
		"a threshold to fit":  {[]string{"124Mi"}, true},
		"the highest counts":  {[]string{"125Mi", "100Mi"}, false},
		"a percentage":        {[]string{"99%"}, false},
		"a disabled one":      {[]string{"100%"}, true},
		"no threshold at all": {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			r, m := newRehearser(t)
			m.memory = 1024 << 20
			r.MemoryThresholds = test.thresholds
			if err := r.checkMemory("the drill needs", 900<<20+evictionBytes); (err == nil) != test.hasRoom {
				t.Errorf("checkMemory() = %v", err)
			}
		})
	}
}
