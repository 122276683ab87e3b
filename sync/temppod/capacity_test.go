package temppod

import "testing"

type hostWithMemory struct {
	LocalHost
	bytes uint64
}

func (h hostWithMemory) AvailableMemory() (uint64, error) { return h.bytes, nil }

func TestRunner_RespectsTheKubeletsMemoryThreshold(t *testing.T) {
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
			r := Runner{Host: hostWithMemory{bytes: 1024 << 20}, MemoryThresholds: test.thresholds}
			if err := r.CheckMemory("the drill needs", 900<<20+EvictionBytes); (err == nil) != test.hasRoom {
				t.Errorf("checkMemory() = %v", err)
			}
		})
	}
}
