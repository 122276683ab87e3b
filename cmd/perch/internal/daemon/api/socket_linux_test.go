package api_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// The stranger finds a wrong mode only by chance, but the kernel reports every one: a socket that is created at its path has
// another mode for a moment, one that is moved there does not.
func TestTheSocketAppearsWithItsFinalMode(t *testing.T) {
	s := newSite(t)
	notes, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(notes) //nolint:errcheck // the test is over
	if _, err := syscall.InotifyAddWatch(notes, filepath.Dir(s.path), syscall.IN_CREATE|syscall.IN_MOVED_TO|syscall.IN_ATTRIB); err != nil {
		t.Fatal(err)
	}
	defer syscall.Umask(syscall.Umask(0))
	s.start()
	if info, err := os.Lstat(s.path); err != nil || info.Mode() != os.ModeSocket|0o600 {
		t.Errorf("%v, %v", info, err)
	}
	events := make([]byte, 64<<10)
	n, err := syscall.Read(notes, events)
	if err != nil {
		t.Fatal(err)
	}
	moved := false
	for at := 0; at < n; { // inotify(7): wd, mask, cookie, len, name
		mask, length := binary.NativeEndian.Uint32(events[at+4:]), int(binary.NativeEndian.Uint32(events[at+12:]))
		name := strings.TrimRight(string(events[at+16:at+16+length]), "\x00")
		at += 16 + length
		if name != filepath.Base(s.path) {
			continue
		}
		if mask&syscall.IN_MOVED_TO == 0 {
			t.Errorf("the socket was there before it was finished: event %#x", mask)
		}
		moved = true
	}
	if !moved {
		t.Error("nothing was seen")
	}
}
