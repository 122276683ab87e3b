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

func TestRetention_IsShorterThan(t *testing.T) {
	days := func(count time.Duration) Duration { return Duration{count * 24 * time.Hour} }
	for name, test := range map[string]struct {
		a, b                   Retention
		isAShorter, isBShorter bool
	}{
		"the default is a count of eight": {b: Retention{Count: new(8)}},
		"a lower count":                   {a: Retention{Count: new(7)}, isAShorter: true},
		"a lower age":                     {a: Retention{Age: days(7)}, b: Retention{Age: days(30)}, isAShorter: true},
		"a count of zero is no limit":     {a: Retention{Count: new(900)}, b: Retention{Count: new(0)}, isAShorter: true},
		"an additional limit":             {a: Retention{Count: new(900), Age: days(7)}, b: Retention{Age: days(7)}, isAShorter: true},
		"a count and an age":              {a: Retention{Count: new(8)}, b: Retention{Age: days(30)}, isAShorter: true, isBShorter: true},
	} {
		t.Run(name, func(t *testing.T) {
			if a, b := test.a.IsShorterThan(test.b), test.b.IsShorterThan(test.a); a != test.isAShorter || b != test.isBShorter {
				t.Errorf("a is shorter = %t, b is shorter = %t; want %t and %t", a, b, test.isAShorter, test.isBShorter)
			}
		})
	}
}
