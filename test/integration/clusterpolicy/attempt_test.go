//go:build e2e

package clusterpolicy

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// user is a name and a group, parted by a space.
type user string

const (
	agentA     user = "perch:node:a perch:nodes"
	ghost      user = "perch:node:x perch:nodes" // there is no Node x
	nameless   user = "perch:node: perch:nodes"
	plain      user = "bob perch:nodes"
	operator   user = "olga perch:operators"
	kubeletA   user = "system:node:a system:nodes"
	controller user = "system:kube-controller-manager"
	lifecycle  user = "system:serviceaccount:kube-system:node-controller" // the controller manager, when it looks after Nodes
	scheduler  user = "system:kube-scheduler"
	admin      user = "admin system:masters"
)

type users map[user]*http.Client

func newUsers(t *testing.T, c *apiserver.Cluster) users {
	t.Helper()
	found := users{}
	for _, u := range []user{agentA, ghost, nameless, plain, operator, kubeletA, controller, lifecycle, scheduler, admin} {
		found[u] = c.Client(t, strings.Fields(string(u))[0], strings.Fields(string(u))[1:]...)
	}
	return found
}

// attempt is a request, and what has to become of it.
type attempt struct {
	name   string
	by     user
	method string
	path   string
	body   any                    // of a POST, or a merge patch
	change func(o map[string]any) // of a PUT: what it does to the object that is there
	as     string                 // whom it impersonates
	apply  bool                   // the patch is a server-side apply
	says   string                 // what the refusal says; if it is empty the request is allowed
}

// make sends the request; dry has the API server do all but write.
func (a attempt) make(t *testing.T, c *apiserver.Cluster, who users, dry bool) apiserver.Answer {
	t.Helper()
	body := a.body
	if a.change != nil {
		current := c.Ask(t, c.Admin, http.MethodGet, a.path, "", nil)
		var found map[string]any
		if err := json.Unmarshal(current.Body, &found); err != nil || current.Code != http.StatusOK {
			t.Fatalf("%s: get %s: %d %v", a.name, a.path, current.Code, err)
		}
		a.change(found)
		body = found
	}
	path := a.path
	if dry && a.method != http.MethodGet {
		path += "?dryRun=All"
	}
	contentType := "application/json"
	switch {
	case a.apply:
		contentType = "application/apply-patch+yaml"
		path += map[bool]string{true: "&", false: "?"}[strings.Contains(path, "?")] + "fieldManager=perch"
	case a.method == http.MethodPatch:
		contentType = "application/merge-patch+json"
	}
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequest(a.method, c.URL+path, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", contentType)
	if a.as != "" {
		request.Header.Set("Impersonate-User", a.as)
	}
	response, err := who[a.by].Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return apiserver.Answer{Code: response.StatusCode, Body: said}
}

// asItHasTo reports whether an answer is the one that the attempt has to get.
func (a attempt) asItHasTo(answer apiserver.Answer) bool {
	if a.says == "" {
		return answer.Code/100 == 2
	}
	return refused(answer, a.says)
}

// refused reports whether the API server has forbidden it, for this reason.
func refused(answer apiserver.Answer, says string) bool {
	return answer.Code == http.StatusForbidden && strings.Contains(message(answer), says)
}

func message(answer apiserver.Answer) string {
	var status struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(answer.Body, &status) != nil {
		return string(answer.Body)
	}
	return status.Message
}

func hold(holder string) func(map[string]any) {
	return func(o map[string]any) {
		if holder == "" {
			delete(o["spec"].(map[string]any), "holderIdentity")
			return
		}
		with(o, holder, "spec", "holderIdentity")
	}
}

func set(value any, path ...string) func(map[string]any) {
	return func(o map[string]any) { with(o, value, path...) }
}

func all(changes ...func(map[string]any)) func(map[string]any) {
	return func(o map[string]any) {
		for _, change := range changes {
			change(o)
		}
	}
}

// takeover is a change as an agent makes it that takes what another holds.
func takeover(by string) func(map[string]any) { return all(hold(by), mark) }

// mark sets the label of a takeover, unmark removes it.
func mark(o map[string]any) { with(o, "", "metadata", "labels", "perch/takeover") }
func unmark(o map[string]any) {
	delete(o["metadata"].(map[string]any)["labels"].(map[string]any), "perch/takeover")
}

// metadata is a merge patch of a Node.
func metadata(fields map[string]any) map[string]any { return map[string]any{"metadata": fields} }

type m = map[string]any
