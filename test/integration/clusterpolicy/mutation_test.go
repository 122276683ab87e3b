//go:build e2e

package clusterpolicy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/apiserver"
)

// mutant is one of the manifests with something taken away.
type mutant struct {
	name        string
	whole, less object
}

// without is what an object becomes when f has changed a copy of it.
func without(t *testing.T, o object, what string, f func(o object)) mutant {
	t.Helper()
	less := o.clone(t)
	f(less)
	return mutant{name: fmt.Sprintf("%s without %s", o, what), whole: o, less: less}
}

// items is a list in an object.
func (o object) items(path ...string) []any {
	found, _ := o.at(path...).([]any)
	return found
}

// drop removes the item i of a list in an object. A list that may not be empty keeps one that does nothing.
func drop(i int, instead any, path ...string) func(o object) {
	return func(o object) {
		left := slices.Delete(slices.Clone(o.items(path...)), i, i+1)
		if len(left) == 0 && instead != nil {
			left = []any{instead}
		}
		with(o, left, path...)
	}
}

// nothing is what stays of a list whose last item is taken away.
var nothing = map[string]any{"validations": map[string]any{"expression": "true"}}

// ofPolicies takes away each clause of each policy, one at a time.
func ofPolicies(t *testing.T, objects []object) []mutant {
	t.Helper()
	var found []mutant
	for _, o := range objects {
		switch o.text("kind") {
		case "ValidatingAdmissionPolicyBinding":
			found = append(found, without(t, o, "refusing", func(o object) { with(o, []any{"Audit"}, "spec", "validationActions") }))
		case "ValidatingAdmissionPolicy":
			for _, list := range []string{"validations", "matchConditions"} {
				for i, item := range o.items("spec", list) {
					what := fmt.Sprint(list, " ", i, ": ", item.(map[string]any)["expression"])
					found = append(found, without(t, o, what, drop(i, nothing[list], "spec", list)))
				}
			}
			operations := o.items("spec", "matchConstraints", "resourceRules")[0].(map[string]any)["operations"].([]any)
			for i, operation := range operations {
				if len(operations) > 1 {
					found = append(found, without(t, o, fmt.Sprint(operation), func(o object) {
						rule := object(o.items("spec", "matchConstraints", "resourceRules")[0].(map[string]any))
						drop(i, nil, "operations")(rule)
					}))
				}
			}
		}
	}
	return append(found, ofExpressions(t, objects)...)
}

// parts are halves of expressions that have to hold together with others.
var parts = []struct{ policy, part string }{
	{"perch-nodes-node", " && variables.oldLabels[k] == variables.labels[k]"},
	{"perch-nodes-node", " && variables.oldAnnotations[k] == variables.annotations[k]"},
	{"perch-nodes-lease", "{0,38}"},
	{"perch-nodes-lease", "[1-9]"},
	{"perch-nodes-lease", " && variables.oldLabels[k] == variables.labels[k]"},
	{"perch-nodes-lease", " && variables.oldLabels.all(k, k == 'perch/takeover' || k in variables.labels)"},
	{"perch-nodes-lease", "variables.holder == variables.self || "},
	{"perch-nodes-lease", "variables.holder == '' && "},
	{"perch-nodes-lease", " && variables.oldHolder == variables.self"},
	{"perch-nodes-lease", "variables.unlocked == '' ||"},
	{"perch-nodes-lease", " && variables.unlocked == oldObject.metadata.?annotations[?'perch/unlocked'].orValue('')"},
	{"perch-nodes-event", "object.?regarding.?kind.orValue('') == 'Node' && "},
	{"perch-nodes-event", "object.?regarding.?name.orValue('') != '' && "},
	{"perch-nodes-event", " && request.userInfo.username == 'perch:node:' + object.?regarding.?name.orValue('')"},
}

// ofExpressions takes away each of the parts.
func ofExpressions(t *testing.T, objects []object) []mutant {
	t.Helper()
	var found []mutant
	for _, p := range parts {
		o := find(t, objects, "ValidatingAdmissionPolicy", p.policy, "")
		for _, list := range []string{"validations", "matchConditions"} {
			for i, item := range o.items("spec", list) {
				expression := item.(map[string]any)["expression"].(string)
				if !strings.Contains(expression, p.part) {
					continue
				}
				found = append(found, without(t, o, p.part, func(o object) {
					replaced := map[string]string{"{0,38}": "*", "[1-9]": "[0-9]"}[p.part]
					with(o.items("spec", list)[i].(map[string]any), strings.Replace(expression, p.part, replaced, 1), "expression")
				}))
			}
		}
	}
	if len(found) != len(parts) {
		t.Errorf("%d of %d parts are in the policies", len(found), len(parts))
	}
	return found
}

// ofRoles takes away each verb of each role and each subject of each binding, one at a time.
func ofRoles(t *testing.T, objects []object) []mutant {
	t.Helper()
	var found []mutant
	for _, o := range objects {
		if strings.HasSuffix(o.text("kind"), "RoleBinding") {
			found = append(found, without(t, o, "its subject", func(o object) { with(o, []any{}, "subjects") }))
		}
		for i, rule := range o.items("rules") {
			for j, verb := range rule.(map[string]any)["verbs"].([]any) {
				found = append(found, without(t, o, fmt.Sprint("the verb ", verb), func(o object) { drop(j, "watch", "verbs")(o.items("rules")[i].(map[string]any)) }))
			}
		}
	}
	return found
}

// turns applies a mutant, and waits until one of the attempts is allowed that is refused, or the other way round. Then it waits until
// that is over.
func (x mutant) turns(t *testing.T, c *apiserver.Cluster, who users, rows []attempt) {
	t.Helper()
	apply(t, c, x.less)
	defer apply(t, c, x.whole)
	var turned attempt
	eventually(t, "some attempt comes out otherwise", func() bool {
		for _, a := range rows {
			if answer := a.make(t, c, who, true); (answer.Code/100 == 2) != (a.says == "") {
				t.Logf("%s: %d %s", a.name, answer.Code, message(answer))
				turned = a
				return true
			}
		}
		return false
	})
	apply(t, c, x.whole)
	eventually(t, "it comes out as before", func() bool { return turned.asItHasTo(turned.make(t, c, who, true)) })
}

func TestNoClauseOfAPolicyIsThereInVain(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	for _, x := range ofPolicies(t, read(t)) {
		t.Run(x.name, func(t *testing.T) { x.turns(t, c, who, table()) })
	}
}

func TestNoVerbIsGrantedInVain(t *testing.T) {
	c := clusterWithPolicy(t, apiserver.Options{})
	who := newUsers(t, c)
	settled(t, c, who)
	for _, x := range ofRoles(t, read(t)) {
		t.Run(x.name, func(t *testing.T) { x.turns(t, c, who, append(slices.Clone(agents), everybodyElse...)) })
	}
}
