package commitstatus

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
)

var (
	testCommit = strings.Repeat("a", 40)
	waiting    = Status{State: Pending, Description: "0 of 2 nodes"}
	running    = Status{State: Pending, Description: "1 of 2 nodes", hasStarted: true}
	succeeded  = Status{State: Success, Description: "2 of 2 nodes"}
	failed     = Status{State: Failure, Description: "refused on cp-1"}
)

// gitLabServer serves the statuses of one commit below /gitlab, by the rules of GitLab's Ci::CreateCommitStatusService.
type gitLabServer struct {
	*httptest.Server
	mutex sync.Mutex
	// refs holds the ref of each pipeline, whose ID is its index plus one. It is empty for an archived pipeline.
	refs []string
	// jobs holds the jobs that no later job of the same pipeline has replaced.
	jobs   []gitLabJob
	lastID int64
	// omitsPipelineIDs makes responses look like those of an old version.
	omitsPipelineIDs bool
}

func newGitLabServer(t *testing.T) *gitLabServer {
	s := &gitLabServer{refs: []string{"main"}}
	mux := http.NewServeMux()
	const project = "/gitlab/api/v4/projects/platform%2Ffleet"
	for pattern, handle := range map[string]func(*http.Request) (int, any){
		"GET " + project + "/repository/commits/" + testCommit + "/statuses": s.listJobs,
		"POST " + project + "/statuses/" + testCommit:                        s.postJob,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			s.mutex.Lock()
			defer s.mutex.Unlock()
			code, body := handle(r)
			w.WriteHeader(code)
			if err := json.NewEncoder(w).Encode(body); err != nil {
				t.Error(err)
			}
		})
	}
	s.Server = httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s
}

func (s *gitLabServer) listJobs(*http.Request) (int, any) {
	jobs := slices.Clone(s.jobs)
	for i := range jobs {
		if s.omitsPipelineIDs {
			jobs[i].PipelineID = 0
		}
	}
	return http.StatusOK, jobs
}

func (s *gitLabServer) postJob(r *http.Request) (int, any) {
	var request struct {
		gitLabJob
		State string `json:"state"`
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		return http.StatusBadRequest, map[string]string{"error": err.Error()}
	}
	for i, ref := range slices.Backward(s.refs) {
		id := int64(i + 1)
		matchesRef := request.Ref == "" || request.Ref == ref
		matchesID := request.PipelineID == 0 || request.PipelineID == id
		if ref != "" && matchesRef && matchesID {
			s.storeJob(gitLabJob{Name: request.Name, Status: request.State, Description: request.Description, Ref: ref, PipelineID: id})
			return http.StatusCreated, nil
		}
	}
	return http.StatusNotFound, map[string]string{"message": "404 Pipeline for pipeline_id, sha and ref Not Found"}
}

func (s *gitLabServer) storeJob(job gitLabJob) {
	s.lastID++
	job.ID = s.lastID
	i := slices.IndexFunc(s.jobs, func(other gitLabJob) bool { return other.PipelineID == job.PipelineID })
	if i < 0 {
		s.jobs = append(s.jobs, job)
		return
	}
	if s.jobs[i].Status == "pending" || s.jobs[i].Status == "running" {
		job.ID = s.jobs[i].ID
	}
	s.jobs[i] = job
}

func (s *gitLabServer) update(change func()) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	change()
}

func (s *gitLabServer) addPipeline(ref string) { s.update(func() { s.refs = append(s.refs, ref) }) }

// publish uses a new Publisher each time, as another node or a restarted agent would.
func (s *gitLabServer) publish(t *testing.T, status Status) {
	t.Helper()
	publisher := Publisher{Client: newGitLabClient(s.URL + "/gitlab/api/v4/projects/platform%2Ffleet")}
	if _, err := publisher.Publish(t.Context(), testCommit, status, true); err != nil {
		t.Fatal(err)
	}
}

// wantJobs compares the jobs with entries of the form "PIPELINE STATUS".
func (s *gitLabServer) wantJobs(t *testing.T, want ...string) {
	t.Helper()
	s.mutex.Lock()
	defer s.mutex.Unlock()
	var got []string
	for _, job := range s.jobs {
		got = append(got, fmt.Sprint(job.PipelineID, " ", job.Status))
	}
	if !slices.Equal(got, want) {
		t.Errorf("jobs = %q, want %q", got, want)
	}
}

func newGitLabClient(url string) *Client {
	return &Client{Target: notify.Config{Format: notify.GitLab, URL: url}, Name: "perch/test", Token: "example-token"}
}

func TestPublisher_GitLabCommitWithSeveralPipelines(t *testing.T) {
	for sentence, test := range map[string]struct {
		newRef           string
		omitsPipelineIDs bool
	}{
		"the job ends in its pipeline after a branch is created":   {"topic", false},
		"the job ends in its pipeline after the branch runs again": {"main", false},
		"the ref selects the pipeline if the ID is unknown":        {"topic", true},
	} {
		t.Run(sentence, func(t *testing.T) {
			s := newGitLabServer(t)
			s.update(func() { s.omitsPipelineIDs = test.omitsPipelineIDs })
			s.publish(t, waiting)
			s.addPipeline(test.newRef)
			s.publish(t, running)
			s.wantJobs(t, "1 running")
			s.publish(t, succeeded)
			s.wantJobs(t, "1 success")
		})
	}
	t.Run("a retry replaces the failure in its pipeline", func(t *testing.T) {
		s := newGitLabServer(t)
		s.publish(t, failed)
		s.addPipeline("topic")
		s.publish(t, succeeded)
		s.wantJobs(t, "1 success")
	})
	for _, state := range []string{"running", "success"} {
		t.Run("a job ends although an older agent has posted "+state+" to another pipeline", func(t *testing.T) {
			s := newGitLabServer(t)
			s.publish(t, waiting)
			s.addPipeline("topic")
			s.update(func() { s.storeJob(gitLabJob{Name: "perch/test", Status: state, Ref: "topic", PipelineID: 2}) })
			s.publish(t, succeeded)
			s.wantJobs(t, "1 success", "2 success")
		})
	}
	t.Run("the newest pipeline gets the result if the job's is archived", func(t *testing.T) {
		s := newGitLabServer(t)
		s.publish(t, waiting)
		s.update(func() { s.refs = []string{"", "topic"} })
		s.publish(t, succeeded)
		s.publish(t, succeeded)
		s.wantJobs(t, "1 pending", "2 success")
	})
}

func TestClient_GitLabBelowPath(t *testing.T) {
	const hint = "use the project's API URL instead: "
	t.Run("the error names a URL that works", func(t *testing.T) {
		s := newGitLabServer(t)
		_, err := newGitLabClient(s.URL+"/gitlab/platform/fleet.git").Get(t.Context(), testCommit)
		_, url, found := strings.Cut(fmt.Sprint(err), hint)
		if !found {
			t.Fatalf("got %v", err)
		}
		if _, err := newGitLabClient(url).Get(t.Context(), testCommit); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	})
	for sentence, test := range map[string]struct {
		path, body string
		code       int
		wantsHint  bool
	}{
		"a redirect gets the hint":            {"/gitlab/platform/fleet", "", http.StatusFound, true},
		"a web page gets the hint":            {"/gitlab/platform/fleet", "<html>", http.StatusOK, true},
		"a proxy's login gets the hint":       {"/gitlab/platform/fleet", "<html>", http.StatusUnauthorized, true},
		"another application gets the hint":   {"/gitlab/platform/fleet", `{"message": "no route"}`, http.StatusNotFound, true},
		"GitLab's own error gets no hint":     {"/group/platform/fleet", `{"message": "404 Project Not Found"}`, http.StatusNotFound, false},
		"an outage gets no hint":              {"/group/platform/fleet", "", http.StatusBadGateway, false},
		"a URL without a prefix gets no hint": {"/platform/fleet", "", http.StatusNotFound, false},
		"the project's API URL gets no hint":  {"/gitlab/api/v4/projects/1", "", http.StatusNotFound, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, test.body, test.code) }))
			defer server.Close()
			_, err := newGitLabClient(server.URL+test.path).Get(t.Context(), testCommit)
			if err == nil || strings.Contains(err.Error(), hint) != test.wantsHint {
				t.Errorf("got %v", err)
			}
		})
	}
}
