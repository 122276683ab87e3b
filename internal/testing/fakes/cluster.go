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

// These constants are the API paths of the collections that a Cluster can list.
const (
	NodesPath  = "/api/v1/nodes"
	LeasesPath = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases"
)

// Cluster is a fake API server. Each change gets a new resourceVersion, and an update with an outdated one is rejected.
// A dry run is checked like a write, but changes nothing.
type Cluster struct {
	mutex sync.Mutex
	// objects holds the objects, keyed by API path.
	objects map[string]map[string]any
	// encoded caches the JSON of the objects that have been read since their last change.
	encoded map[string][]byte
	version int
}

// NewCluster returns a cluster in which the given Nodes are Ready.
func NewCluster(nodes ...string) *Cluster {
	c := &Cluster{objects: map[string]map[string]any{}, encoded: map[string][]byte{}}
	for i, name := range nodes {
		c.Register(name, i)
	}
	return c
}

// Register creates a Node unless it exists. The index, starting at 0, determines its address.
func (c *Cluster) Register(name string, index int) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if key := NodesPath + "/" + name; c.objects[key] == nil {
		c.put(key, map[string]any{"metadata": map[string]any{"name": name}, "status": map[string]any{
			"conditions": []any{map[string]any{"type": "Ready", "status": "True"}},
			"addresses":  []any{map[string]any{"type": "InternalIP", "address": fmt.Sprintf("192.0.2.%d", index+1)}}}})
	}
}

func (c *Cluster) put(key string, object map[string]any) {
	c.version++
	object["metadata"].(map[string]any)["resourceVersion"] = strconv.Itoa(c.version)
	c.objects[key] = object
	delete(c.encoded, key)
}

func (c *Cluster) encode(key string) []byte {
	if c.encoded[key] == nil {
		c.encoded[key], _ = json.Marshal(c.objects[key]) //nolint:errchkjson // API objects always encode.
	}
	return c.encoded[key]
}

// Patch applies a merge patch to an object if it exists.
func (c *Cluster) Patch(key string, patch map[string]any) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if object := c.objects[key]; object != nil {
		applyMergePatch(object, patch)
		c.put(key, object)
	}
}

// Delete removes an object.
func (c *Cluster) Delete(key string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	delete(c.objects, key)
	delete(c.encoded, key)
}

// Holder returns the holder of a Lease, or an empty string if there is none.
func (c *Cluster) Holder(lease string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	spec, _ := c.objects[lease]["spec"].(map[string]any)
	holder, _ := spec["holderIdentity"].(string)
	return holder
}

// HoldsLease reports whether an identity holds any Lease.
func (c *Cluster) HoldsLease(identity string) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for _, object := range c.objects {
		if spec, _ := object["spec"].(map[string]any); spec["holderIdentity"] == identity {
			return true
		}
	}
	return false
}

// Label returns the value of an object's label, or an empty string if it is not set.
func (c *Cluster) Label(object, label string) string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.objects[object] == nil {
		return ""
	}
	return getMetadataMap(c.objects[object], "labels").Get(label)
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
	key := r.URL.Path
	object := c.objects[key]
	switch {
	case r.Method == http.MethodGet && (key == NodesPath || key == LeasesPath):
		c.list(w, r)
		return
	case r.Method == http.MethodPost && path.Base(key) == "selfsubjectreviews":
		_, _ = io.WriteString(w, `{"status":{"userInfo":{"username":"ada"}}}`)
		return
	case r.Method == http.MethodPost:
		if key += "/" + getName(body); c.objects[key] != nil {
			writeMessage(w, http.StatusConflict, fmt.Sprintf("%s %q already exists", path.Base(r.URL.Path), getName(body)))
			return
		}
	case r.Method == http.MethodPut && getName(body) != path.Base(key):
		writeMessage(w, http.StatusBadRequest, "the name of the object does not match the name on the URL")
		return
	case object == nil:
		writeStatus(w, http.StatusNotFound)
		return
	case r.Method == http.MethodPut:
		if body["metadata"].(map[string]any)["resourceVersion"] != object["metadata"].(map[string]any)["resourceVersion"] {
			writeStatus(w, http.StatusConflict)
			return
		}
	case r.Method == http.MethodPatch:
		var patched map[string]any
		_ = json.Unmarshal(c.encode(key), &patched) // The cluster has encoded the object itself.
		applyMergePatch(patched, body)
		body = patched
	default:
		_, _ = w.Write(c.encode(key))
		return
	}
	if r.URL.Query().Has("dryRun") {
		_ = json.NewEncoder(w).Encode(body) //nolint:errchkjson // The client may have gone.
		return
	}
	c.put(key, body)
	_, _ = w.Write(c.encode(key))
}

func getName(object map[string]any) string {
	metadata, _ := object["metadata"].(map[string]any)
	name, _ := metadata["name"].(string)
	return name
}

func writeStatus(w http.ResponseWriter, code int) { writeMessage(w, code, http.StatusText(code)) }

func writeMessage(w http.ResponseWriter, code int, message string) {
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","message":%q}`, message)
}

func (c *Cluster) list(w http.ResponseWriter, r *http.Request) {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		writeStatus(w, http.StatusBadRequest)
		return
	}
	var items [][]byte
	for _, name := range slices.Sorted(maps.Keys(c.objects)) {
		if path.Dir(name) == r.URL.Path && selector.Matches(getMetadataMap(c.objects[name], "labels")) {
			items = append(items, c.encode(name))
		}
	}
	continueToken := ""
	offset, _ := strconv.Atoi(r.URL.Query().Get("continue"))
	items = items[min(offset, len(items)):]
	if limit, err := strconv.Atoi(r.URL.Query().Get("limit")); err == nil && limit < len(items) {
		items = items[:limit]
		continueToken = strconv.Itoa(offset + limit)
	}
	fmt.Fprintf(w, `{"metadata":{"continue":%q},"items":[%s]}`, continueToken, bytes.Join(items, []byte(",")))
}

// applyMergePatch implements RFC 7396.
func applyMergePatch(target, patch map[string]any) {
	for key, value := range patch {
		nested, isMap := value.(map[string]any)
		switch {
		case value == nil:
			delete(target, key)
		case isMap:
			if _, exists := target[key].(map[string]any); !exists {
				target[key] = map[string]any{}
			}
			applyMergePatch(target[key].(map[string]any), nested)
		default:
			target[key] = value
		}
	}
}

func getMetadataMap(object map[string]any, field string) labels.Set {
	all := labels.Set{}
	values, _ := object["metadata"].(map[string]any)[field].(map[string]any)
	for key, value := range values {
		all[key] = fmt.Sprint(value)
	}
	return all
}
