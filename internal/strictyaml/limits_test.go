package strictyaml

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// repeatValue returns a list in which aliases repeat a string.
func repeatValue(value string, times int) string {
	return "list:\n- &a '" + value + "'\n" + strings.Repeat("- *a\n", times)
}

// measureAllocations returns the number of bytes that f allocates.
func measureAllocations(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestParseDocuments_RefusesCostlyInput(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for name, c := range map[string]struct{ text, want string }{
		"a repeated string":        {repeatValue(long, 10_000), "line 674: aliases expand to more than 64 MiB"},
		"a string within a limit":  {repeatValue(long, 600), ""},
		"a string with escapes":    {repeatValue(strings.Repeat("<", 100_000), 600), "more than 64 MiB"},
		"a repeated mapping":       {"- &a {a: " + long + "}\n" + strings.Repeat("- {<<: *a}\n", 1000), "more than 64 MiB"},
		"aliases in each document": {"&a " + long + "\n" + strings.Repeat("--- *a\n", 1000), "more than 64 MiB"},
		"nodes in each document":   {"&a [" + strings.Repeat("[],", 40_000) + "]\n" + strings.Repeat("--- *a\n", 100_000), "aliases expand to"},
		"a long flow list":         {"[" + strings.Repeat("a,", maxNodes) + "]", "more than 1000000 keys and values"},
		"a long block list":        {strings.Repeat("-\n", maxNodes+1), "more than 1000000 keys and values"},
		"a list in a string":       {"a: |\n  [" + strings.Repeat("a,", maxNodes) + "]\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var err error
			data := []byte(c.text)
			if allocated := measureAllocations(func() { _, err = ParseDocuments(data) }); allocated > 50<<20 {
				t.Errorf("allocated %d MiB", allocated>>20)
			}
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestDocument_DoesNotRepeatALongKey(t *testing.T) {
	doc, err := ParseSingle([]byte("? " + strings.Repeat("x", 100_000) + "\n: {" + strings.Repeat("a: [b], ", 2000) + "}"))
	if err != nil {
		t.Fatal(err)
	}
	allocated := measureAllocations(func() {
		if len(doc.DuplicateKeys()) == 0 {
			t.Error("found no duplicate key")
		}
		doc.Find(func(string) bool { return false })
	})
	if allocated > 10<<20 {
		t.Errorf("allocated %d MiB", allocated>>20)
	}
}

func TestEstimateNodes_SkipsStringsAndComments(t *testing.T) {
	for text, want := range map[string]int{
		"a: b, c, d # [e, f]\n":               2,
		"a: [b, 'c, ''d', \"e, \\\" f\"]\n":   5,
		`{"a":"b","c":[1,2]}`:                 7,
		"- a: |\n    [b, c]\n\n    d\n  e: f": 4,
		"a: >-\r\n  [b, c]\r\nd: &e !!str f":  4,
		"a: |\nb: [c]":                        5,
		"a: it's\nb: [c]\n--- d":              7,
		"- - -\n-\n":                          4,
	} {
		if got := estimateNodes([]byte(text)); got != want {
			t.Errorf("estimateNodes(%q) = %d, want %d", text, got, want)
		}
	}
}

func TestUnmarshalLenient_LimitsOnlyTheCost(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	for name, c := range map[string]struct {
		text       string
		isTooLarge bool
	}{
		"a repeated string":           {repeatValue(long, 10_000), true},
		"a few repetitions":           {repeatValue(long, 10), false},
		"a second document":           {"a: b\n---\n" + repeatValue(long, 10_000), false},
		"duplicate keys":              {"a: &a b\na: *a\n", false},
		"more nodes than in a Decode": {"a: &a [" + strings.Repeat("a,", 1000) + "]\nb: [" + strings.Repeat("*a,", 60) + "]", false},
	} {
		t.Run(name, func(t *testing.T) {
			var value any
			err := UnmarshalLenient([]byte(c.text), &value)
			_, convertErr := ConvertToJSON([]byte(c.text))
			for _, err := range []error{err, convertErr} {
				if (err != nil) != c.isTooLarge || errors.As(err, new(*TooLargeError)) != c.isTooLarge {
					t.Errorf("got %v, want too large: %t", err, c.isTooLarge)
				}
			}
		})
	}
}

func TestDecode_BoundsItsMemory(t *testing.T) {
	for want, text := range map[string]string{
		"more than 500000 keys and values": "z: [" + strings.Repeat("a,", maxDecodedNodes) + "]",
		"z: must be":                       "? " + strings.Repeat("x", 100_000) + "\n: [" + strings.Repeat("a,", 2000) + "]\nz: text",
	} {
		var err error
		var into struct {
			Z int `json:"z"`
		}
		if allocated := measureAllocations(func() { err = Decode([]byte(text), &into) }); allocated > 50<<20 {
			t.Errorf("%s: allocated %d MiB", want, allocated>>20)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %.200v, want %q", err, want)
		}
	}
}
