package attack

import (
	"os"
	"strings"
	"testing"
	"time"
)

// misbehaviour is one row: something that a server does, and what the text has to say about it.
type misbehaviour struct {
	name string
	do   func()
	undo func()
	says []string
}

// serverTimeout is source.timeout in the configurations of the misbehaving servers. Each of the three steps of a look may take it twice.
const (
	serverTimeout = 2 * time.Second
	maxServerLook = 3 * 2 * serverTimeout
)

// TestServersThatMisbehave has servers hang, hang up, babble and lie at each place of a conversation.
func TestServersThatMisbehave(t *testing.T) {
	var all table
	t.Cleanup(func() { all.print(t) })
	for _, post := range []struct {
		name string
		set  func(a *arena, rows *[]misbehaviour) (url, more string)
		env  func(a *arena) []string
	}{
		{"https", secureServer, nil},
		{"proxy", proxied, proxyEnvironment},
		{"ssh", sshServer, nil},
	} {
		t.Run(post.name, func(t *testing.T) {
			var rows []misbehaviour
			a := newArena(t, settings{timeout: serverTimeout, env: post.env, place: func(a *arena) (string, string) { return post.set(a, &rows) }})
			a.patience, a.maxTook = 30, maxServerLook+time.Minute // the rest is for a busy machine
			files, routines := openFiles(t, a.agent.Pid), a.agent.metrics()["go_goroutines"]
			for _, row := range rows {
				t.Run(row.name, func(own *testing.T) {
					a.lend(own)
					defer a.lend(t)
					result := &line{name: row.name}
					defer all.add(result)
					reason := "" // nothing has come that could be refused
					if row.name == "sends garbage in the pack" {
						reason = "corrupt"
					}
					a.attack(attack{name: row.name, want: "Failed", reason: reason, says: row.says, do: func(a *arena) {
						a.pushFiles(evil().with("attack", row.name))
						a.after = row.undo
						row.do()
					}}, result)
				})
			}
			a.keepsNothing(files, routines)
			a.tellsNoSecrets()
		})
	}
}

// keepsNothing compares what the agent holds with what it held before all the rows. What ends with a timeout is waited for.
func (a *arena) keepsNothing(files int, routines float64) {
	a.t.Helper()
	const kept = 4 // connections to the server, with what reads from and writes to them
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		f, r := openFiles(a.t, a.agent.Pid), a.agent.metrics()["go_goroutines"]
		if f <= files+kept && r <= routines+kept {
			a.t.Logf("the agent has %d open files and %.0f goroutines, and had %d and %.0f before", f, r, files, routines)
			return
		}
		if time.Now().After(deadline) {
			a.t.Errorf("the agent has %d open files and %.0f goroutines, and had %d and %.0f before", f, r, files, routines)
			return
		}
	}
}

// tellsNoSecrets looks through all that the agent has logged and recorded.
func (a *arena) tellsNoSecrets() {
	a.t.Helper()
	log, err := os.ReadFile(a.agent.config() + ".log")
	if err != nil {
		a.t.Fatal(err)
	}
	for _, secret := range a.secrets {
		if strings.Contains(string(log), secret) || strings.Contains(a.agent.status(), secret) {
			a.t.Errorf("the log or the status has the secret %q", secret)
		}
	}
}
