package fakes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"sync"

	"k8s.io/apimachinery/pkg/labels"
)

// The paths of what a Cluster keeps.
const (
	Nodes  = "/api/v1/nodes"
	Leases = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases"
)

// Cluster keeps objects as an API server does: each change has a new resourceVersion, and one that names an older one is refused.
type Cluster struct {
	mutex   sync.Mutex
	objects map[string]map[string]any // by path
	texts   map[string][]byte         // the same in JSON, of those that were asked for since they were changed
	version int
}

// NewCluster makes one with Nodes that are Ready.
func NewCluster(nodes ...string) *Cluster {
	c := &Cluster{objects: map[string]map[string]any{}, texts: map[string][]byte{}}
	for i, name := range nodes {
		c.Register(name, i)
	}
	return c
}

// Register makes the Node of a machine, counted from 0, if there is none.
func (c *Cluster) Register(name string, machine int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if at := Nodes + "/" + name; c.objects[at] == nil {
		c.put(at, map[string]any{"metadata": map[string]any{"name": name}, "status": map[string]any{
			"conditions": []any{map[string]any{"type": "Ready", "status": "True"}},
			"addresses":  []any{map[string]any{"type": "InternalIP", "address": fmt.Sprintf("192.0.2.%d", machine+1)}}}})
	}
}

func (c *Cluster) put(at string, object map[string]any) {
	c.version++
	object["metadata"].(map[string]any)["resourceVersion"] = strconv.Itoa(c.version)
	c.objects[at] = object
	delete(c.texts, at)
}

func (c *Cluster) text(at string) []byte {
	if c.texts[at] == nil {
		c.texts[at], _ = json.Marshal(c.objects[at])
	}
	return c.texts[at]
}

// Patch changes an object by a merge patch, if there is one.
func (c *Cluster) Patch(at string, patch map[string]any) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if object := c.objects[at]; object != nil {
		merge(object, patch)
		c.put(at, object)
	}
}

// Delete removes an object.
func (c *Cluster) Delete(at string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	delete(c.objects, at)
	delete(c.texts, at)
}

// Holder is who holds a Lease, if there is one.
func (c *Cluster) Holder(lease string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	spec, _ := c.objects[lease]["spec"].(map[string]any)
	holder, _ := spec["holderIdentity"].(string)
	return holder
}

// Holds reports whether somebody holds a Lease.
func (c *Cluster) Holds(who string) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for _, object := range c.objects {
		if spec, _ := object["spec"].(map[string]any); spec["holderIdentity"] == who {
			return true
		}
	}
	return false
}

// Label is what an object says by a label; empty if it has none.
func (c *Cluster) Label(object, label string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.objects[object] == nil {
		return ""
	}
	return texts(c.objects[object], "labels").Get(label)
}

// ServeHTTP implements http.Handler.
func (c *Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	var body map[string]any
	if data, _ := io.ReadAll(r.Body); len(data) > 0 {
		if err := json.Unmarshal(data, &body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	at, object := r.URL.Path, c.objects[r.URL.Path]
	switch {
	case r.Method == http.MethodGet && (at == Nodes || at == Leases):
		c.list(w, r)
		return
	case r.Method == http.MethodPost && path.Base(at) == "selfsubjectreviews":
		_, _ = io.WriteString(w, `{"status":{"userInfo":{"username":"ada"}}}`)
		return
	case r.Method == http.MethodPost:
		if at += "/" + fmt.Sprint(body["metadata"].(map[string]any)["name"]); c.objects[at] != nil {
			answer(w, http.StatusConflict)
			return
		}
		c.put(at, body)
	case object == nil:
		answer(w, http.StatusNotFound)
		return
	case r.Method == http.MethodPut:
		if body["metadata"].(map[string]any)["resourceVersion"] != object["metadata"].(map[string]any)["resourceVersion"] {
			answer(w, http.StatusConflict)
			return
		}
		c.put(at, body)
	case r.Method == http.MethodPatch:
		merge(object, body)
		c.put(at, object)
	}
	_, _ = w.Write(c.text(at))
}

func answer(w http.ResponseWriter, code int) {
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","message":%q}`, http.StatusText(code))
}

func (c *Cluster) list(w http.ResponseWriter, r *http.Request) {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		answer(w, http.StatusBadRequest)
		return
	}
	var items [][]byte
	for _, name := range slices.Sorted(maps.Keys(c.objects)) {
		if path.Dir(name) == r.URL.Path && selector.Matches(texts(c.objects[name], "labels")) {
			items = append(items, c.text(name))
		}
	}
	more := ""
	begin, _ := strconv.Atoi(r.URL.Query().Get("continue"))
	items = items[min(begin, len(items)):]
	if limit, err := strconv.Atoi(r.URL.Query().Get("limit")); err == nil && limit < len(items) {
		items, more = items[:limit], strconv.Itoa(begin+limit)
	}
	fmt.Fprintf(w, `{"metadata":{"continue":%q},"items":[%s]}`, more, bytes.Join(items, []byte(",")))
}

// merge is RFC 7396.
func merge(into, patch map[string]any) {
	for key, value := range patch {
		inner, is := value.(map[string]any)
		switch {
		case value == nil:
			delete(into, key)
		case is:
			if _, has := into[key].(map[string]any); !has {
				into[key] = map[string]any{}
			}
			merge(into[key].(map[string]any), inner)
		default:
			into[key] = value
		}
	}
}

func texts(object map[string]any, field string) labels.Set {
	all := labels.Set{}
	of, _ := object["metadata"].(map[string]any)[field].(map[string]any)
	for key, value := range of {
		all[key] = fmt.Sprint(value)
	}
	return all
}
