package scale

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// AuditPolicy has the API server log all that agents ask, and what of it changes something in full. Of the Leases it also logs what it was asked
// before it has an answer: an API server that is killed in between has changed something that no answer tells of.
const AuditPolicy = `apiVersion: audit.k8s.io/v1
kind: Policy
rules:
- {level: RequestResponse, verbs: [create, update, patch, delete], resources: [{group: coordination.k8s.io, resources: [leases]}], namespaces: [perch-system]}
- {level: Request, omitStages: [RequestReceived], verbs: [patch, delete], resources: [{group: "", resources: [nodes, nodes/status]}]}
- {level: Metadata, omitStages: [RequestReceived], userGroups: ["perch:nodes"]}
- {level: None}
`

// Entry is a line of the audit log.
type Entry struct {
	AuditID    string
	Stage      string
	Verb       string
	RequestURI string
	User       struct{ Username string }
	ObjectRef  struct{ Resource, Namespace, Name, Subresource string }
	Response   struct {
		Code    int
		Message string
	} `json:"responseStatus"`
	Asked struct {
		object
		Status struct {
			Conditions []struct{ Type, Status string } `json:"conditions"`
		} `json:"status"`
	} `json:"requestObject"`
	Answered object    `json:"responseObject"`
	Received time.Time `json:"requestReceivedTimestamp"`
	Done     time.Time `json:"stageTimestamp"`
}

// object is as much of a Lease or a Node, or of a patch of one, as the rules are about.
type object struct {
	Metadata struct {
		Name            string             `json:"name"`
		ResourceVersion string             `json:"resourceVersion"`
		Labels          map[string]*string `json:"labels"`
		Annotations     map[string]*string `json:"annotations"`
	} `json:"metadata"`
	Spec struct {
		HolderIdentity string `json:"holderIdentity"`
	} `json:"spec"`
}

// ReadAudit reads an audit log. A line that an API server was killed in the middle of is none.
func ReadAudit(log []byte) ([]Entry, error) {
	var entries []Entry
	lines := bufio.NewScanner(bytes.NewReader(log))
	lines.Buffer(nil, 16<<20)
	for n := 1; lines.Scan(); n++ {
		var e Entry
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return nil, fmt.Errorf("line %d of the audit log: %w: %.200s", n, err, lines.Bytes())
		}
		entries = append(entries, e)
	}
	return entries, lines.Err()
}

// agent is the node that asked, or empty if it was none.
func (e *Entry) agent() string {
	name, ok := strings.CutPrefix(e.User.Username, "perch:node:")
	if !ok {
		return ""
	}
	return name
}

func (e *Entry) complete() bool { return e.Stage == "ResponseComplete" }

func (e *Entry) succeeded() bool { return e.complete() && e.Response.Code/100 == 2 }

func (e *Entry) ofLease() bool { return e.ObjectRef.Resource == "leases" }

func (e *Entry) writes() bool {
	return e.Verb == "create" || e.Verb == "update" || e.Verb == "patch" || e.Verb == "delete"
}

func text(m map[string]*string, key string) string {
	if value := m[key]; value != nil {
		return *value
	}
	return ""
}
