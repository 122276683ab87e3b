package watcher

import (
	"bytes"
	"context"
	"encoding/binary"
	"strings"

	"golang.org/x/sys/unix"
)

// follow handles every event until the context ends, and then those that are left.
func (w *Watcher) follow(ctx context.Context) {
	const look = 20 // milliseconds
	buffer := make([]byte, 64<<10)
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}}, look)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			w.fault(Blind, "poll: %v", err)
			return
		case ready == 0 && ctx.Err() != nil:
			return
		case ready == 0:
			continue
		}
		n, err := unix.Read(w.fd, buffer)
		if err != nil && err != unix.EAGAIN && err != unix.EINTR {
			w.fault(Blind, "read events: %v", err)
			return
		}
		w.events(buffer[:max(n, 0)])
	}
}

// events splits what the kernel wrote: see inotify(7).
func (w *Watcher) events(data []byte) {
	for len(data) >= unix.SizeofInotifyEvent {
		mask := binary.NativeEndian.Uint32(data[4:])
		length := int(binary.NativeEndian.Uint32(data[12:]))
		name := string(bytes.TrimRight(data[unix.SizeofInotifyEvent:unix.SizeofInotifyEvent+length], "\x00"))
		data = data[unix.SizeofInotifyEvent+length:]
		w.count(func(r *Report) { r.Events++ })
		w.event(mask, name)
	}
}

func (w *Watcher) event(mask uint32, name string) {
	switch {
	case mask&unix.IN_Q_OVERFLOW != 0:
		w.fault(Blind, "the kernel dropped events")
	case mask&(unix.IN_DELETE_SELF|unix.IN_MOVE_SELF) != 0:
		w.fault(Moved, "the folder itself was moved or removed")
	case mask&unix.IN_ISDIR != 0:
		w.fault(Irregular, "%s: a folder", name)
	case strings.HasPrefix(name, ".") || name == "":
		// A temporary file: the kubelet does not look at it.
	case mask&(unix.IN_CREATE|unix.IN_MODIFY) != 0:
		w.fault(InPlace, "%s: a reader could see it empty or half", name)
		w.there(name)
	case mask&unix.IN_MOVED_FROM != 0:
		w.fault(Moved, "%s was moved away", name)
		w.gone(name)
	case mask&unix.IN_DELETE != 0:
		w.gone(name)
	case mask&unix.IN_MOVED_TO != 0:
		w.there(name)
	}
}

func (w *Watcher) there(name string) {
	w.names[name], w.held = true, true
	w.read(name)
}

func (w *Watcher) gone(name string) {
	delete(w.names, name)
	if w.held && len(w.names) == 0 {
		w.fault(Emptied, "%s was the last manifest", name)
	}
}
