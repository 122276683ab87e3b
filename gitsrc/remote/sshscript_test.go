package remote_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"golang.org/x/crypto/ssh"
)

// startScript is an SSH server, of x/crypto/ssh, that lets exec say what it wants in each session.
func startScript(t *testing.T, exec func(ssh.Channel)) *sshd {
	t.Helper()
	host, _ := gittest.NewKey(t)
	_, client := gittest.NewKey(t)
	d := &sshd{gittest.SSHD{User: "git", HostKey: host.PublicKey(), ClientKey: client}}
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(host)
	done := make(chan struct{})
	t.Cleanup(func() { close(done) })
	d.Addr = gittest.Listen(t, func(conn net.Conn) {
		_, channels, requests, err := ssh.NewServerConn(conn, config)
		if err != nil {
			return
		}
		go ssh.DiscardRequests(requests)
		for c := range channels {
			channel, requests, err := c.Accept()
			if err != nil {
				return
			}
			go func() {
				for req := range requests {
					_ = req.Reply(true, nil)
					if req.Type == "exec" {
						go func() {
							over := make(chan struct{})
							go func() { exec(channel); close(over) }()
							select {
							case <-over:
							case <-done:
							}
							_ = channel.Close()
						}()
					}
				}
			}()
		}
	})
	return d
}

// speaks is the counterpart of says, in a session.
func speaks(greeting, list, pack string, then func(io.Writer)) func(ssh.Channel) {
	return func(c ssh.Channel) {
		answer := greeting
		for {
			_, _ = io.WriteString(c, answer)
			if !strings.HasSuffix(answer, "0000") {
				then(c)
				return
			}
			question := make([]byte, 4096)
			n, err := c.Read(question)
			if err != nil || string(question[:n]) == "0000" {
				return
			}
			answer = pack
			if bytes.Contains(question[:n], []byte("command=ls-refs")) {
				answer = list
			}
		}
	}
}
