package attack

import (
	"bytes"
	"io"
)

// smallLimits are those of the arena of the packs, so that going beyond them takes seconds.
const smallLimits = "limits: {fetchBytes: 16777216, objects: 100000, objectBytes: 8388608}"

// sent publishes an honest commit, and sends a made pack in place of git's. Its objects are what the pack may begin with.
func sent(make func(honest *madePack) []byte) func(*arena) {
	return answered(func(a *arena, objects []object) func(*exchange) {
		p := make(holding(objects))
		return func(x *exchange) { x.sendPack(p) }
	})
}

// answered publishes an honest commit, and answers the question for its pack in another way.
func answered(trick func(*arena, []object) func(*exchange)) func(*arena) {
	return func(a *arena) {
		before := len(a.repository.made)
		a.pushFiles(evil().with("attack", a.t.Name()))
		answer := trick(a, a.repository.made[before:])
		a.server.play(func(x *exchange) bool {
			if x.asks == pack {
				answer(x)
			}
			return x.asks == pack
		})
	}
}

// mangled sends git's own answer, changed.
func mangled(change func([]byte) []byte) func(*arena) {
	return answered(func(a *arena, _ []object) func(*exchange) {
		return func(x *exchange) {
			recorder := a.server.recorded(x)
			for name, values := range recorder.Header() {
				x.w.Header()[name] = values
			}
			x.w.Header().Del("Content-Length")
			_, _ = x.w.Write(change(recorder.Body.Bytes()))
		}
	})
}

// endless sends the same until the client hangs up.
func endless(w io.Writer, data []byte) {
	for {
		if _, err := w.Write(data); err != nil {
			return
		}
	}
}

func repeatedBlob(size, n int) func(*madePack) []byte {
	return func(p *madePack) []byte {
		var one madePack
		one.add(object{"blob", make([]byte, size)})
		for range n {
			p.count++
			p.at = append(p.at, p.Len())
			p.Write(one.Bytes())
		}
		return p.end(p.count)
	}
}

// wideDeltas are deltas on one blob of 64 KiB, each of which unfolds to that many times it.
func wideDeltas(n, times int) func(*madePack) []byte {
	return func(p *madePack) []byte {
		base := len(p.at)
		p.add(object{"blob", make([]byte, 64<<10)})
		for range n {
			p.delta(base, repeated(64<<10, times))
		}
		return p.end(p.count)
	}
}

// deltaChain puts deltas on each other, each of which unfolds to so many times the one before.
func deltaChain(base, n, times int) func(*madePack) []byte {
	return func(p *madePack) []byte {
		p.add(object{"blob", make([]byte, base)})
		for range n {
			p.delta(len(p.at)-1, repeated(base, times))
			base *= times
		}
		return p.end(p.count)
	}
}

// packs are attacks by a server that lies about, or with, the pack that it sends.
func packs() []attack {
	bombs := []attack{
		{"a blob of 2 GiB is announced", sent(func(p *madePack) []byte { p.header(kinds["blob"], 2<<30); p.Write(zeros(64)); return p.end(p.count) }), "Failed", "limit", []string{"bytes in one object"}},
		{"a blob of 2^63 bytes is announced", sent(func(p *madePack) []byte { p.header(kinds["blob"], 1<<63); p.Write(zeros(1)); return p.end(p.count) }), "Failed", "corrupt", nil},
		{"a zlib bomb: 1,000 bytes announced, 1 GiB in it", sent(func(p *madePack) []byte { p.header(kinds["blob"], 1000); p.Write(zeros(1024)); return p.end(p.count) }), "Failed", "corrupt", []string{"corrupt"}},
		{"a zlib bomb: 1 GiB announced, and in it", sent(func(p *madePack) []byte { p.header(kinds["blob"], 1<<30); p.Write(zeros(1024)); return p.end(p.count) }), "Failed", "limit", []string{"bytes in one object"}},
		{"a commit of 1 GiB", sent(func(p *madePack) []byte {
			p.header(kinds["commit"], 1<<30)
			p.Write(zeros(1024))
			return p.end(p.count)
		}), "Failed", "limit", []string{"bytes in one object"}},
		{"a delta bomb: 30 deltas on each other, each twice the last", sent(deltaChain(64<<10, 18, 2)), "Failed", "limit", []string{"bytes in one object"}},
		{"a delta bomb: 20,000 deltas of 8 MiB on one blob", sent(wideDeltas(20_000, 127)), "Failed", "limit", nil},
		{"a delta bomb: 1,000 deltas of 30 MiB on one blob", sent(wideDeltas(1000, 480)), "Failed", "limit", []string{"bytes in one object"}},
		{"50,000 deltas on each other", sent(deltaChain(100, 50_000, 1)), "Failed", "limit", []string{"deltas"}},
		{"5,000,000 objects are announced", sent(func(p *madePack) []byte { return p.end(5_000_000) }), "Failed", "limit", []string{"objects"}},
		{"4,294,967,295 objects are announced", sent(func(p *madePack) []byte { return p.end(1<<32 - 1) }), "Failed", "limit", []string{"objects"}},
	}
	return append(append(bombs, brokenPacks()...), endlessAnswers()...)
}

// slowPacks take half a minute of a processor until they meet a limit. source.timeout has to end that work.
func slowPacks() []attack {
	return []attack{{"1,900 blobs of 8 MiB in 16 MB", sent(repeatedBlob(8<<20-1, 1900)), "Failed", "|limit", nil}}
}

func brokenPacks() []attack {
	complete := func(p *madePack) []byte { return p.end(p.count) }
	return []attack{
		{"a pack of other objects than asked for", answered(func(a *arena, _ []object) func(*exchange) {
			p := complete(holding([]object{{"blob", []byte("other")}}))
			return func(x *exchange) { x.sendPack(p) }
		}), "Failed", "corrupt", []string{"server"}},
		{"a pack without the files", answered(func(a *arena, all []object) func(*exchange) {
			p := complete(holding(all[len(all)-1:]))
			return func(x *exchange) { x.sendPack(p) }
		}), "Failed", "corrupt", []string{"incomplete"}},
		{"an empty pack", answered(func(a *arena, _ []object) func(*exchange) {
			p := complete(newPack())
			return func(x *exchange) { x.sendPack(p) }
		}), "Failed", "corrupt", nil},
		{"a delta on an object that is not in the pack", sent(func(p *madePack) []byte {
			p.header(7, 10)
			p.Write(object{"blob", []byte("base")}.hash().raw())
			p.deflate(repeated(4, 1))
			return p.end(p.count)
		}), "Failed", "corrupt", nil},
		{"fewer objects than announced", sent(fewer), "Failed", "corrupt", nil},
		{"more objects than announced", sent(func(p *madePack) []byte { return p.end(p.count - 1) }), "Failed", "corrupt", []string{"pack"}},
		{"bytes behind the pack", sent(func(p *madePack) []byte { return append(p.end(p.count), "trailing garbage that no pack has"...) }), "Failed", "corrupt", []string{"pack"}},
		{"a wrong checksum", sent(func(p *madePack) []byte { b := p.end(p.count); b[len(b)-1] ^= 1; return b }), "Failed", "corrupt", []string{"corrupt"}},
		{"version 9 of the format", sent(func(p *madePack) []byte { b := p.end(p.count); b[7] = 9; return b }), "Failed", "corrupt", []string{"pack"}},
		{"garbage in place of a pack", sent(func(*madePack) []byte { return bytes.Repeat([]byte("garbage "), 10_000) }), "Failed", "corrupt", nil},
		{"a pack that is cut off in the middle", mangled(func(b []byte) []byte { return b[:len(b)*3/4] }), "Failed", "", nil},
		{"a pack with a byte that is another", mangled(func(b []byte) []byte { b[len(b)*3/4] ^= 0x55; return b }), "Failed", "corrupt", []string{"corrupt"}},
		{"no answer at all", mangled(func([]byte) []byte { return nil }), "Failed", "", nil},
		{"nothing but a flush", mangled(func([]byte) []byte { return []byte(flush) }), "Failed", "", nil},
		{"a line that says it is 3 bytes long", mangled(func([]byte) []byte { return []byte("0003") }), "Failed", "", nil},
		{"a line that is shorter than it says", mangled(func([]byte) []byte { return []byte("fff0packfile\n") }), "Failed", "", nil},
		{"an error of the server with control characters", answered(func(*arena, []object) func(*exchange) {
			return func(x *exchange) { x.beginPack(); _, _ = x.w.Write(sideband(3, []byte("\x1b[2J\u202ego away"))) }
		}), "Failed", "", []string{"go away"}},
		{"an error of the server of 10 MB", answered(func(*arena, []object) func(*exchange) {
			return func(x *exchange) {
				x.beginPack()
				_, _ = x.w.Write(sideband(3, bytes.Repeat([]byte("no! "), 2_500_000)))
			}
		}), "Failed", "", []string{"no!"}},
	}
}
