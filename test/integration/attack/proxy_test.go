package attack

import (
	"bufio"
	"io"
	"net"
	"net/http"
)

// The host is behind the proxy: the agent cannot reach it in another way, since the name means nothing.
const proxiedHost, proxyPassword = "git.example.com", "pr0xy-Secret"

// proxied is the rows of a proxy that the agent goes through.
func proxied(a *arena, rows *[]misbehaviour) (string, string) {
	s, auth := newSecure(a, proxiedHost)
	a.secrets = append(a.secrets, proxyPassword)
	connects := func(c net.Conn) { connect(c, s.Listener.Addr().String()) }
	s.gate.do(connects)
	a.proxy = s.gate.addr
	back := func() { s.gate.do(connects) }
	answers := func(line string) func(net.Conn) {
		return func(c net.Conn) {
			if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				_, _ = io.WriteString(c, line+"\r\nContent-Length: 0\r\n\r\n")
			}
		}
	}
	for _, row := range []struct {
		name string
		do   func(net.Conn)
		says []string
	}{
		{"proxy refuses", answers("HTTP/1.1 403 Forbidden"), []string{"proxy", "403"}},
		{"proxy wants another password", answers("HTTP/1.1 407 Proxy Authentication Required"), []string{"proxy", "407"}},
		{"proxy cannot reach the server", answers("HTTP/1.1 502 Bad Gateway"), []string{"proxy", "502"}},
		{"proxy hangs", hangs, []string{"timed out after 2s"}},
		{"proxy closes", closes, nil},
		{"proxy sends garbage", babbles, nil},
		{"proxy connects to something else", func(c net.Conn) {
			answers("HTTP/1.1 200 OK")(c)
			babbles(c)
		}, []string{"TLS"}},
	} {
		*rows = append(*rows, misbehaviour{row.name, func() { s.gate.do(row.do) }, back, row.says})
	}
	*rows = append(*rows, misbehaviour{"proxy is not there", func() { s.gate.shut(); s.gate.hangUp() }, func() { s.gate.reopen(); back() }, []string{"refused"}})
	return "https://" + proxiedHost + "/fleet/.git", auth
}

func proxyEnvironment(a *arena) []string {
	return []string{"HTTPS_PROXY=http://proxyuser:" + proxyPassword + "@" + a.proxy}
}

// connect is an honest proxy's end of one connection.
func connect(client net.Conn, to string) {
	in := bufio.NewReader(client)
	if _, err := http.ReadRequest(in); err != nil {
		return
	}
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(server, in); server.Close() }()
	_, _ = io.Copy(client, server)
}
