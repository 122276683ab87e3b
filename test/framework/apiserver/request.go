package apiserver

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"testing"
)

// Answer is what the API server says to a request.
type Answer struct {
	Code int
	Body []byte
}

// Do sends a request as an administrator, and decodes the answer into the value to points at, if any.
func (c *Cluster) Do(t *testing.T, method, path string, body, to any) int {
	t.Helper()
	answer := c.Ask(t, c.Admin, method, path, "application/json", body)
	if to != nil {
		if err := json.Unmarshal(answer.Body, to); err != nil {
			t.Fatalf("%s: %v", answer.Body, err)
		}
	}
	return answer.Code
}

// Ask sends a request as whoever the client is. A body of bytes goes as it is.
func (c *Cluster) Ask(t *testing.T, client *http.Client, method, path, contentType string, body any) Answer {
	t.Helper()
	data, isData := body.([]byte)
	if !isData {
		var err error
		if data, err = json.Marshal(body); err != nil {
			t.Fatal(err)
		}
	}
	request, err := http.NewRequest(method, c.URL+path, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", contentType)
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return Answer{Code: response.StatusCode, Body: said}
}
