package nodesource

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestManifestsOfBothSources(t *testing.T) {
	const web, dns = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: c, image: w}]}}", "{metadata: {name: dns, namespace: kube-system}, spec: {containers: [{name: c, image: d}]}}"
	for name, c := range map[string]struct {
		answer, says string
		files        []string
	}{
		"a Pod":           {web, "", []string{"default_web.yaml", "etcd.yaml"}},
		"a list":          {"{apiVersion: v1, kind: PodList, items: [" + web + ", " + dns + "]}", "", []string{"default_web.yaml", "dns.yaml", "etcd.yaml"}},
		"nothing":         {"", "neither a Pod nor a list", nil},
		"an empty list":   {"{kind: PodList, items: []}", "no Pod", nil},
		"a page":          {"<html>", "cannot unmarshal", nil},
		"one in both":     {strings.Replace(dns, "dns", "etcd", 1), "define the same Pod", nil},
		"too much":        {strings.Repeat("#", maxResponseBytes+1), "exceeds 8 MiB", nil},
		"a missing thing": {"404", "404 Not Found", nil},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if c.answer == "404" {
					w.WriteHeader(http.StatusNotFound)
				}
				io.WriteString(w, c.answer) //nolint:errcheck // who asks says so
			}))
			defer server.Close()
			dir := t.TempDir()
			put(t, dir, "etcd.yaml", "{}")
			both, err := MergeSources(t.Context(), dir, server.URL)
			defer os.RemoveAll(both) //nolint:errcheck // it is a copy
			if c.says != "" {
				if err == nil || !strings.Contains(err.Error(), c.says) {
					t.Errorf("%v, want %q", err, c.says)
				}
				return
			}
			files, _ := filepath.Glob(filepath.Join(both, "*")) //nolint:errcheck // the pattern is good
			for i := range files {
				files[i] = filepath.Base(files[i])
			}
			if err != nil || !slices.Equal(files, c.files) {
				t.Errorf("the folder has %q, %v", files, err)
			}
		})
	}
}

// None of these can be parsed, so nobody is asked.
func TestThePasswordOfABrokenURLIsNotShown(t *testing.T) {
	for _, address := range []string{"http://user:hunter2@127.0.0.1:port/pods", "http://user:hunter2/x@127.0.0.1/pods", "http://user:hunter2%@127.0.0.1/pods"} {
		if _, err := MergeSources(t.Context(), t.TempDir(), address); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("error %v, want one without the password", err)
		}
	}
}
