package configcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/packaging"
	"github.com/perch-gitops/perch/sync/guard"
)

var updateSchemas = flag.Bool("update-schemas", false, "regenerate the files in packaging/schemas")

const (
	agentHeader = "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\n"
	fleetHeader = "apiVersion: perch/v1alpha1\nkind: Fleet\n"
)

func TestSchema_IsCurrent(t *testing.T) {
	for name, source := range schemaSources {
		t.Run(name, func(t *testing.T) {
			want := generateSchema(t, source)
			if *updateSchemas {
				if err := os.WriteFile(repositoryRoot+"packaging/schemas/"+name+".json", want, 0o644); err != nil { //nolint:gosec // The schemas are public.
					t.Fatal(err)
				}
				return
			}
			var printed bytes.Buffer
			cmd := newConfigSchema()
			cmd.SetOut(&printed)
			cmd.SetArgs([]string{name})
			if err := cmd.Execute(); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(printed.Bytes(), want) {
				t.Errorf("packaging/schemas/%s.json does not match the Go types and docs/%s; run: go test ./cmd/perch/internal/cli/configcmd -update-schemas", name, source.page)
			}
		})
	}
}

// validateWithSchema validates a YAML document against a schema file, with the validator of the Kubernetes API server.
func validateWithSchema(t *testing.T, name, document string) error {
	t.Helper()
	text, err := os.ReadFile(repositoryRoot + "packaging/schemas/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var schema spec.Schema
	var value any
	if err := errors.Join(json.Unmarshal(text, &schema), yaml.Unmarshal([]byte(document), &value)); err != nil {
		t.Fatalf("%v:\n%s", err, document)
	}
	return validate.AgainstSchema(&schema, value, strfmt.Default)
}

var (
	commentedSettingPattern = regexp.MustCompile(`(?m)^( *)# ( *(?:- )?[a-z]\w*:(?: |$))`)
	documentedFilePattern   = regexp.MustCompile("(?s)^# (/etc/perch/perch.yaml|perch.yaml in the repository)[^\n]*\n(.*)")
)

func TestSchema_AcceptsExamples(t *testing.T) {
	examples := map[string][]string{
		"agent": {packaging.Configuration, commentedSettingPattern.ReplaceAllString(packaging.Configuration, "$1$2")},
		"fleet": {fleetHeader + "nodes:\n", fleetHeader + "nodes: [{name: a, labels: {b: }, vars: {c: 1.5, d: true, e: }}]\n"},
	}
	for _, text := range readFiles(t, "examples/*/perch.yaml") {
		examples["fleet"] = append(examples["fleet"], text, commentedSettingPattern.ReplaceAllString(text, "$1$2"))
	}
	for _, page := range readFiles(t, "docs/*.md") {
		for _, block := range manual.FindBlocks(page, "yaml") {
			match := documentedFilePattern.FindStringSubmatch(block)
			if match == nil {
				continue
			}
			name, header, text := "fleet", fleetHeader, match[2]
			if match[1] == config.DefaultPath {
				name, header = "agent", agentHeader
			}
			if !strings.Contains(text, "apiVersion:") {
				text = header + text
			}
			examples[name] = append(examples[name], text)
		}
	}
	for name, documents := range examples {
		if len(documents) < 6 {
			t.Errorf("found only %d examples for the %s schema", len(documents), name)
		}
		for _, document := range documents {
			if err := validateWithSchema(t, name, document); err != nil {
				t.Errorf("%v:\n%s", err, document)
			}
		}
	}
}

func readFiles(t *testing.T, pattern string) (texts []string) {
	t.Helper()
	paths, err := filepath.Glob(repositoryRoot + pattern)
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}
	return texts
}

func TestSchema_RejectsMistakes(t *testing.T) {
	for _, test := range []struct{ schema, document, field string }{
		{"agent", agentHeader + "sorce: {url: /a}", "sorce"},
		{"agent", agentHeader + "source: {url: /a, auth: {tokenfile: /b}}", "tokenfile"},
		{"agent", agentHeader + "health: {soak: 30}", "health.soak"},
		{"agent", agentHeader + "drift: repair", "drift"},
		{"agent", fleetHeader, "kind"},
		{"fleet", fleetHeader + "overlays: [{path: a, nodeName: [b]}]", "nodeName"},
		{"fleet", fleetHeader + "overlays: [{path: a, nodeSelector: {role: b}}]", "role"},
		{"fleet", fleetHeader + "nodes: [{name: a, var: {}}]", "var"},
		{"fleet", fleetHeader + "nodes: [{name: a, vars: {ips: [b]}}]", "ips"},
		{"fleet", fleetHeader + "nodes: [{vars: {}}]", "name"},
		{"fleet", fleetHeader + "agents: [{source: {url: /a}}]", "source"},
		{"fleet", fleetHeader + "agents: [{backup: {schedule: '@daily'}}]", "schedule"},
		{"fleet", fleetHeader + "agents: [{backup: {destinations: [{directory: /a}]}}]", "directory"},
		{"fleet", fleetHeader + "agents: [{metrics: {textfile: /a.prom}}]", "textfile"},
		{"fleet", fleetHeader + "agents: [{notifications: [{format: teams}]}]", "format"},
	} {
		if err := validateWithSchema(t, test.schema, test.document); err == nil || !strings.Contains(err.Error(), test.field) {
			t.Errorf("got %v, want an error about %s:\n%s", err, test.field, test.document)
		}
	}
}

func TestSchema_EnumsMatchValidation(t *testing.T) {
	for name, source := range schemaSources {
		for path, values := range source.enums {
			if !hasValueProblem(t, name, path, "invalid") {
				t.Errorf("%s: perch accepts any value for %s", name, path)
			}
			for _, value := range values {
				if hasValueProblem(t, name, path, fmt.Sprint(value)) {
					t.Errorf("%s: perch rejects the value %q for %s", name, value, path)
				}
			}
		}
	}
}

// hasValueProblem reports whether perch rejects a value for the field at path and quotes that value in the message.
func hasValueProblem(t *testing.T, schema, path, value string) bool {
	t.Helper()
	if path == "overrides[].guard" { // perch validate checks this name after the file has been parsed.
		return guard.CheckName(nodeselect.Guard(value)) != nil
	}
	document := value
	for _, segment := range slices.Backward(strings.Split(path, ".")) {
		key, isList := strings.CutSuffix(segment, "[]")
		if isList {
			document = "[" + document + "]"
		}
		// These fields make the value take effect.
		context := map[string]string{"provider": `, listen: ":9000"`, "coordination": ", kubeconfig: /a"}
		if value == signature.ModeRequired {
			context["mode"] = ", allowedSigners: /a"
		}
		document = "{" + key + ": " + document + context[key] + "}"
	}
	_, err := nodeselect.Parse([]byte(document))
	if schema == "agent" {
		file := filepath.Join(t.TempDir(), "perch.yaml")
		if err := os.WriteFile(file, []byte(document), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err = config.Check(file, nil)
	}
	problems, _ := errors.AsType[strictyaml.Problems](err)
	return slices.ContainsFunc(problems, func(p strictyaml.Problem) bool {
		return strings.HasPrefix(strings.ReplaceAll(path, "[]", "[0]"), p.Field) && strings.Contains(p.Message, `"`+value+`"`)
	})
}
