package configcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/guard"
)

// This file generates the JSON Schemas. Field names and types come from the Go types. Descriptions and defaults come from
// the tables of the reference pages, which are written for users and cover every field.

const repositoryRoot = "../../../../../"

// schemaSource describes how to generate the schema of one file.
type schemaSource struct {
	title string
	root  reflect.Type
	// page is the reference page in docs.
	page string
	// sections describes the mappings and lists that have neither a row nor a heading on the page.
	sections map[string]string
	// enums holds the valid values by field path.
	enums map[string][]any
	// omitted lists the fields that the Go types have, and that this file must not set.
	omitted []string
}

// agentSettingsPrefix starts the paths of the fleet file that repeat a part of the agent configuration.
const agentSettingsPrefix = "agents[]."

var schemaSources = map[string]schemaSource{
	"agent": {
		title: "perch agent configuration",
		root:  reflect.TypeFor[config.AgentConfiguration](),
		page:  "agent-config.md",
		sections: map[string]string{
			"state":                 "Where the agent stores its data.",
			"secrets":               "Keys that decrypt the Secrets in the repository.",
			"certificates":          "What the agent does after certificates are renewed.",
			"source.alarms":         "Alarms for a repository that stops delivering commits.",
			"source.auth.githubApp": "Authentication as a GitHub App.",
			"kubelet.api":           "Access to the API of kubelets before 1.37.",

			"backup.retention":                "Which local backups are kept.",
			"backup.destinations":             "Places that receive encrypted copies.",
			"backup.destinations[].s3":        "A bucket in an S3-compatible store.",
			"backup.destinations[].retention": "Which copies are kept in this destination.",
		},
		enums: map[string][]any{
			"apiVersion":               {config.APIVersion},
			"kind":                     {config.Kind},
			"drift":                    {config.DriftRepair, config.DriftReport},
			"etcd.mode":                {config.HealthFull, config.HealthNone},
			"health.mode":              {config.HealthFull, config.HealthNone},
			"kubernetes.coordination":  {config.CoordinationRequired, config.CoordinationNone},
			"kubernetes.identity":      {config.IdentityKubelet},
			"source.history":           {gitsrc.FastForwardOnly, gitsrc.Warn, gitsrc.Allow},
			"source.verify.mode":       {signature.ModeRequired, signature.ModeNone},
			"webhook.provider":         {"bitbucket", "gitea", "github", "gitlab", "plain"},
			"notifications[].format":   {"json", "slack", notify.GitHub, notify.GitLab, notify.Gitea, notify.Forgejo},
			"notifications[].events[]": toAnySlice(notify.Kinds),
		},
	},
	"fleet": {
		title:    "perch fleet file",
		root:     reflect.TypeFor[nodeselect.Fleet](),
		page:     "fleet-file.md",
		sections: map[string]string{"rollout": "Order in which nodes are updated, and how many change at once."},
		omitted:  []string{"agents[].metrics.textfile", "agents[].backup.destinations[].directory"},
		enums: map[string][]any{
			"apiVersion":        {nodeselect.APIVersion},
			"kind":              {nodeselect.Kind},
			"overrides[].guard": lists.Map(guard.ListNames(), func(name string) any { return name }),
		},
	},
}

func toAnySlice[T any](values []T) (all []any) {
	for _, value := range values {
		all = append(all, value)
	}
	return all
}

// jsonSchema is the subset of JSON Schema draft 7 that the configuration files need.
type jsonSchema struct {
	Schema               string                 `json:"$schema,omitempty"`
	Title                string                 `json:"title,omitempty"`
	Description          string                 `json:"description,omitempty"`
	Type                 any                    `json:"type"`
	Enum                 []any                  `json:"enum,omitempty"`
	Required             []string               `json:"required,omitempty"`
	AdditionalProperties any                    `json:"additionalProperties,omitempty"`
	Properties           map[string]*jsonSchema `json:"properties,omitempty"`
	Items                *jsonSchema            `json:"items,omitempty"`
}

type schemaGenerator struct {
	t *testing.T
	schemaSource
	descriptions map[string]string
	// agentDescriptions describes the agent settings that have no row on the page.
	agentDescriptions map[string]string
}

func generateSchema(t *testing.T, source schemaSource) []byte {
	t.Helper()
	g := schemaGenerator{t: t, schemaSource: source, descriptions: readDescriptions(t, source.page)}
	g.agentDescriptions = readDescriptions(t, schemaSources["agent"].page)
	schema := g.generate(source.root, "")
	schema.Schema = "http://json-schema.org/draft-07/schema#"
	schema.Title = source.title
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(schema); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// generate returns the schema of the field at path. Mappings and lists may be null, which is the value of a section whose
// content is commented out.
func (g schemaGenerator) generate(typ reflect.Type, path string) *jsonSchema {
	if path == "agents" { // nodeselect keeps this section as text.
		typ = reflect.TypeFor[[]agentsettings.Entry]()
	}
	switch typ {
	case reflect.TypeFor[metav1.Duration](), reflect.TypeFor[backup.Duration]():
		return &jsonSchema{Type: "string"}
	case reflect.TypeFor[intstr.IntOrString]():
		return &jsonSchema{Type: []string{"integer", "string"}}
	case reflect.TypeFor[metav1.LabelSelectorOperator]():
		return &jsonSchema{Type: "string", Enum: []any{metav1.LabelSelectorOpIn, metav1.LabelSelectorOpNotIn, metav1.LabelSelectorOpExists, metav1.LabelSelectorOpDoesNotExist}}
	case reflect.TypeFor[nodeselect.Vars]():
		return &jsonSchema{Type: []string{"object", "null"}, AdditionalProperties: &jsonSchema{Type: []string{"string", "number", "boolean", "null"}}}
	}
	if reflect.PointerTo(typ).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		g.t.Fatalf("%s: type %s has its own decoder: add its schema to the generator", path, typ)
	}
	switch typ.Kind() {
	case reflect.Pointer:
		return g.generate(typ.Elem(), path)
	case reflect.String:
		if agentPath, ok := strings.CutPrefix(path, agentSettingsPrefix); ok {
			return &jsonSchema{Type: "string", Enum: schemaSources["agent"].enums[agentPath]}
		}
		return &jsonSchema{Type: "string", Enum: g.enums[path]}
	case reflect.Bool:
		return &jsonSchema{Type: "boolean"}
	case reflect.Int, reflect.Int32, reflect.Int64:
		return &jsonSchema{Type: "integer"}
	case reflect.Slice:
		return &jsonSchema{Type: []string{"array", "null"}, Items: g.generate(typ.Elem(), path+"[]")}
	case reflect.Map:
		// The maps hold labels, for which null is the empty value.
		value := g.generate(typ.Elem(), path+"[]")
		value.Type = []any{value.Type, "null"}
		return &jsonSchema{Type: []string{"object", "null"}, AdditionalProperties: value}
	case reflect.Struct:
		schema := &jsonSchema{Type: []string{"object", "null"}, AdditionalProperties: false, Properties: map[string]*jsonSchema{}}
		g.addFields(schema, typ, path)
		return schema
	}
	g.t.Fatalf("%s: type %s is not supported: add its schema to the generator", path, typ)
	return nil
}

func (g schemaGenerator) addFields(schema *jsonSchema, typ reflect.Type, parent string) {
	for field := range typ.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous {
			g.addFields(schema, field.Type, parent)
			continue
		}
		path := strings.TrimPrefix(parent+"."+name, ".")
		if name == "-" || !field.IsExported() || slices.Contains(g.omitted, path) {
			continue
		}
		property := g.generate(field.Type, path)
		property.Description = g.describe(typ, name, path)
		schema.Properties[name] = property
		// The agent configuration shares its node type with the fleet file, but defaults the name.
		if options == "" && field.Type.Kind() == reflect.String || path == "nodes[].name" {
			schema.Required = append(schema.Required, name)
		}
	}
}

// describe returns the description of the field name of the struct typ.
func (g schemaGenerator) describe(typ reflect.Type, name, path string) string {
	if kubernetesType, ok := reflect.Zero(typ).Interface().(interface{ SwaggerDoc() map[string]string }); ok {
		return kubernetesType.SwaggerDoc()[name]
	}
	// The page describes the authentication of mirrors only as a whole.
	sourcePath := strings.Replace(path, "source.mirrors[].", "source.", 1)
	description := cmp.Or(g.descriptions[path], g.descriptions[sourcePath], g.sections[sourcePath])
	if agentPath, ok := strings.CutPrefix(path, agentSettingsPrefix); ok {
		description = cmp.Or(description, g.agentDescriptions[agentPath], schemaSources["agent"].sections[agentPath])
	}
	if description == "" {
		g.t.Errorf("%s has no description: add a row to docs/%s, or an entry to sections", path, g.page)
	}
	return description
}

var (
	headingPattern = regexp.MustCompile(`^#+ ([a-z][\w.]*): (.+)$`)
	linkPattern    = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)
	codePattern    = regexp.MustCompile("`([^`]+)`")
)

// readDescriptions returns the descriptions on a reference page by field path. They come from the tables whose first
// column is Field, and from headings such as "## source: the Git repository".
func readDescriptions(t *testing.T, page string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(repositoryRoot + "docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	descriptions := map[string]string{}
	var header []string
	for line := range strings.SplitSeq(linkPattern.ReplaceAllString(string(text), "$1"), "\n") {
		if heading := headingPattern.FindStringSubmatch(line); heading != nil {
			descriptions[heading[1]] = strings.ToUpper(heading[2][:1]) + heading[2][1:] + "."
		}
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case !strings.HasPrefix(line, "|"):
			header = nil
		case header == nil:
			header = cells
		case header[0] == "Field" && len(cells) == len(header):
			for _, field := range codePattern.FindAllStringSubmatch(cells[0], -1) {
				descriptions[field[1]] = describeRow(header, cells)
			}
		}
	}
	return descriptions
}

// describeRow returns the last cell of a table row, followed by the default if the row has one.
func describeRow(header, cells []string) string {
	last := len(cells) - 1
	description := cells[last]
	if header[last] != "Description" {
		description = header[last] + ": " + description
	}
	if header[1] == "Default" && cells[1] != "–" {
		description += " Default: " + cells[1] + "."
	}
	return description
}
