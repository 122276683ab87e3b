package attack

import (
	"bytes"
	"io"
	"net/http"
	"strings"
)

// endlessAnswers are attacks by a server that does not stop, or says too much at once.
func endlessAnswers() []attack {
	return []attack{
		{"a pack without end", answered(func(_ *arena, objects []object) func(*exchange) {
			return func(x *exchange) {
				p := newPack()
				whole := p.end(99_000)
				data := x.beginPack()
				data(whole[:12])
				var one madePack
				one.header(kinds["blob"], 64<<10)
				one.deflate(noise(64 << 10))
				for x.req.Context().Err() == nil {
					data(one.Bytes())
				}
			}
		}), "Failed", "limit", []string{"bytes downloaded"}},
		{"progress without end", answered(func(*arena, []object) func(*exchange) {
			return func(x *exchange) { x.beginPack(); endless(x.w, sideband(2, bytes.Repeat([]byte("working\r"), 8000))) }
		}), "Failed", "limit", []string{"bytes"}},
		{"lines with nothing in them, without end", answered(func(*arena, []object) func(*exchange) {
			return func(x *exchange) { x.beginPack(); endless(x.w, bytes.Repeat([]byte("0005\x01"), 8000)) }
		}), "Failed", "limit", []string{"bytes"}},
		{"a list of refs without end", listed(func(x *exchange, _ hash) {
			endless(x.w, pkt(string(object{"blob", nil}.hash())+" refs/heads/"+strings.Repeat("x", 200)+"\n"))
		}), "Failed", "limit", []string{"bytes in the list of refs"}},
		{"a list of refs of garbage", listed(func(x *exchange, _ hash) { _, _ = x.w.Write(bytes.Repeat([]byte("garbage "), 1000)) }), "Failed", "", nil},
		{"a list that names main twice", listed(func(x *exchange, h hash) {
			_, _ = x.w.Write(append(pkt(string(object{"blob", nil}.hash())+" refs/heads/main\n"), append(pkt(string(h)+" refs/heads/main\n"), flush...)...))
		}), "Failed", "", nil},
		{"a list with a name of 60,000 bytes", listed(func(x *exchange, h hash) {
			_, _ = x.w.Write(append(pkt(string(h)+" refs/heads/main"+strings.Repeat("\x1b[2J", 15_000)+"\n"), flush...))
		}), "Failed", "", nil},
		{"a gzip bomb around the list", func(a *arena) {
			a.pushFiles(evil())
			a.server.play(func(x *exchange) bool {
				x.w.Header().Set("Content-Encoding", "gzip")
				x.w.Header().Set("Content-Type", "application/x-git-upload-pack-advertisement")
				_, _ = x.w.Write(gzipZeros(512))
				return true
			})
		}, "Failed", "", nil},
		{"headers of 100 MB", func(a *arena) {
			a.pushFiles(evil())
			a.server.play(func(x *exchange) bool {
				connection, _, err := x.w.(http.Hijacker).Hijack()
				if err != nil {
					return false
				}
				defer connection.Close()
				_, _ = io.WriteString(connection, "HTTP/1.1 200 OK\r\n")
				for range 100_000 {
					if _, err := io.WriteString(connection, "X-Filler: "+strings.Repeat("x", 1000)+"\r\n"); err != nil {
						break
					}
				}
				return true
			})
		}, "Failed", "", nil},
	}
}

// listed publishes an honest commit, and answers the question for the list of refs in another way.
func listed(answer func(*exchange, hash)) func(*arena) {
	return func(a *arena) {
		a.pushFiles(evil().with("attack", a.t.Name()))
		a.server.play(func(x *exchange) bool {
			switch {
			case x.asks == list:
				x.w.Header().Set("Content-Type", "application/x-git-upload-pack-result")
			case x.asks == greeting && !x.version2():
				x.w.Header().Set("Content-Type", "application/x-git-upload-pack-advertisement")
				_, _ = x.w.Write(append(pkt("# service=git-upload-pack\n"), flush...))
			default:
				return false
			}
			answer(x, a.tip)
			return true
		})
	}
}
