// Package gitea runs a real Gitea with one repository for the duration of a test.
package gitea

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	user     = "platform"
	password = "password-of-the-test"
	// RepositoryPath is the path of the public repository on the server.
	RepositoryPath = "/" + user + "/fleet"
)

// configTemplate disables everything that would contact another host. Tests with real nodes run as root.
const configTemplate = `WORK_PATH = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %[2]d
ROOT_URL = http://127.0.0.1:%[2]d/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 30000
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[log]
LEVEL = Warn
`

// Server is a Gitea on a loopback port.
type Server struct {
	// URL is the base URL of the server.
	URL string
	// Token may set statuses.
	Token string

	t   *testing.T
	dir string
	bin string
}

// Status is one entry in the history of a commit's statuses.
type Status struct {
	ID          int64  `json:"id"`
	Context     string `json:"context"`
	State       string `json:"status"`
	Description string `json:"description"`
	Link        string `json:"target_url"`
}

func (s Status) String() string { return s.State + ": " + s.Description }

// Start returns when the server has an empty repository.
func Start(t *testing.T) *Server {
	t.Helper()
	installation, err := built.Gitea()
	if err != nil {
		t.Fatal(err)
	}
	port, err := node.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{URL: fmt.Sprintf("http://127.0.0.1:%d", port), t: t, dir: t.TempDir(), bin: filepath.Join(installation, "bin")}
	s.writeFile("app.ini", fmt.Sprintf(configTemplate, s.dir, port))
	for _, args := range [][]string{
		{"migrate"},
		{"admin", "user", "create", "--username", user, "--password", password, "--email", user + "@example.com", "--must-change-password=false"},
	} {
		if output, err := s.newCommand(args...).CombinedOutput(); err != nil {
			t.Fatalf("gitea %s: %v\n%s", args[0], err, output)
		}
	}
	s.serve()
	s.Token = s.CreateToken("write:repository")
	s.request(http.MethodPost, "/user/repos", map[string]any{"name": "fleet", "default_branch": "main"}, nil)
	return s
}

func (s *Server) newCommand(args ...string) *exec.Cmd {
	command := exec.Command(filepath.Join(s.bin, "gitea"), append([]string{"--config", filepath.Join(s.dir, "app.ini")}, args...)...)
	command.Dir = s.dir
	command.Env = []string{"HOME=" + s.dir, "USER=" + user, "GITEA_WORK_DIR=" + s.dir, "PATH=" + s.bin + ":" + os.Getenv("PATH")}
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	return command
}

func (s *Server) serve() {
	s.t.Helper()
	var output bytes.Buffer
	server := s.newCommand("web")
	server.Stdout = &output
	server.Stderr = &output
	if err := server.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		_ = syscall.Kill(-server.Process.Pid, syscall.SIGKILL)
		_ = server.Wait()
		if s.t.Failed() {
			s.t.Logf("Gitea's log:\n%s", output.Bytes()[max(0, output.Len()-2000):])
		}
	})
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		response, err := http.Get(s.URL + "/api/healthz")
		if err == nil {
			_ = response.Body.Close()
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("Gitea did not start: %v", err)
		}
	}
}

// CreateToken returns a new token with one scope.
func (s *Server) CreateToken(scope string) string {
	s.t.Helper()
	var token struct {
		Value string `json:"sha1"`
	}
	s.request(http.MethodPost, "/users/"+user+"/tokens", map[string]any{"name": scope, "scopes": []string{scope}}, &token)
	return token.Value
}

// WriteToken stores a token in a file that an agent accepts, and returns its path.
func (s *Server) WriteToken(name, token string) string { return s.writeFile(name, token+"\n") }

// Push pushes the current commit of a repository to main, even if that rewrites history. It authenticates with Token.
func (s *Server) Push(repo *gittest.Repo) {
	s.t.Helper()
	repo.Git("push", "-q", "--force", s.pushURL(), "HEAD:refs/heads/main")
}

func (s *Server) pushURL() string {
	return strings.Replace(s.URL, "://", "://"+user+":"+s.Token+"@", 1) + RepositoryPath + ".git"
}

// Statuses returns all statuses with one name that a commit has had, oldest first.
func (s *Server) Statuses(commit, name string) []Status {
	s.t.Helper()
	var all []Status
	for page := 1; ; page++ {
		var statuses []Status
		s.request(http.MethodGet, fmt.Sprintf("/repos%s/statuses/%s?page=%d", RepositoryPath, commit, page), nil, &statuses)
		if len(statuses) == 0 {
			break
		}
		all = append(all, statuses...)
	}
	slices.SortFunc(all, func(a, b Status) int { return int(a.ID - b.ID) })
	return slices.DeleteFunc(all, func(status Status) bool { return status.Context != name })
}

// Latest returns the current status of a commit as "STATE: DESCRIPTION", or an empty string.
func (s *Server) Latest(commit, name string) string {
	s.t.Helper()
	statuses := s.Statuses(commit, name)
	if len(statuses) == 0 {
		return ""
	}
	return statuses[len(statuses)-1].String()
}

func (s *Server) request(method, path string, body, out any) {
	s.t.Helper()
	// Gitea rejects a merge while it checks the pull request for conflicts, which it does after every push.
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := s.tryRequest(method, path, body, out)
		if err == nil {
			return
		}
		if !strings.Contains(err.Error(), "Please try again later") || time.Now().After(deadline) {
			s.t.Fatal(err)
		}
	}
}

func (s *Server) tryRequest(method, path string, body, out any) error {
	content, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.URL+"/api/v1"+path, bytes.NewReader(content))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	// Reading needs no credentials, and verifying a password is slow by design.
	if method != http.MethodGet {
		request.SetBasicAuth(user, password)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	data, err := io.ReadAll(response.Body)
	if err == nil && out != nil {
		err = json.Unmarshal(data, out)
	}
	if err != nil || response.StatusCode/100 != 2 {
		return errors.Join(fmt.Errorf("%s %s: %s: %s", method, path, response.Status, data), err)
	}
	return nil
}

func (s *Server) writeFile(name, content string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}
