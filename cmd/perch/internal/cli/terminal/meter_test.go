package terminal

import (
	"bytes"
	"testing"
	"time"
)

func TestAMeterIsShownForLongWorkOnly(t *testing.T) {
	var out bytes.Buffer
	if m := NewMeter(&out, "checked %d of %d nodes", 2); m.out != nil {
		t.Error("a file or a pipe is told of progress")
	}
	m := &Meter{out: &out, format: "checked %d of %d nodes", total: 3, nextUpdate: time.Now().Add(time.Hour)}
	m.Step()
	m.Clear()
	if out.Len() > 0 {
		t.Errorf("short work says %q", out.String())
	}
	m.nextUpdate = time.Time{}
	m.Step()
	m.Step() // too soon after the last
	m.Clear()
	if out.String() != "\rchecked 2 of 3 nodes\r\x1b[K" {
		t.Errorf("%q", out.String())
	}
}
