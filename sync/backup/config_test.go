package backup

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"
)

func TestDuration_AcceptsDays(t *testing.T) {
	const invalid = -1
	for text, want := range map[string]time.Duration{
		"30d": 720 * time.Hour, "1d12h": 36 * time.Hour, "720h": 720 * time.Hour, "0": 0,
		"d": invalid, "1.5d": invalid, "30dd": invalid, "1d5": invalid, "999999d": invalid,
	} {
		var got Duration
		if err := json.Unmarshal([]byte(strconv.Quote(text)), &got); (err != nil) != (want == invalid) || (err == nil && got.Duration != want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}
