package node

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Of ten thousand ports two processes take so many that they would meet a few times, and each itself as well.
func TestNobodyGetsAPortThatSomebodyElseHas(t *testing.T) {
	const each = 400
	if os.Getenv("PERCH_TEST_PORTS") != "" {
		for range each {
			port, err := FreePort()
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("port=%d", port)
		}
		return
	}
	mine := map[string]bool{}
	take := func() {
		port, err := FreePort()
		if err != nil {
			t.Fatal(err)
		}
		if text := strconv.Itoa(port); !mine[text] {
			mine[text] = true
		} else {
			t.Errorf("port %d is given twice", port)
		}
	}
	for range each {
		take()
	}
	other := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	other.Env = append(os.Environ(), "PERCH_TEST_PORTS=1")
	output, err := other.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	seen := 0
	for _, word := range strings.Fields(string(output)) {
		if port, ok := strings.CutPrefix(word, "port="); ok {
			seen++
			if mine[port] {
				t.Errorf("port %s is given to two processes", port)
			}
		}
	}
	if seen != each {
		t.Errorf("the other process says %d ports, want %d", seen, each)
	}
}
