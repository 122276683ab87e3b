package main

import (
	"encoding"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"

	notices "github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// exits finds the exit codes in a command's help.
var exits = regexp.MustCompile(`(?m)^  ([0-6])  [a-z]`)

// commands returns the subcommands of a command: how many arguments they take, their flags with type and default, their formats, and
// their exit codes.
func commands(c *cobra.Command) (all []string) {
	path := c.CommandPath()
	say := func(format string, values ...any) { all = append(all, path+" "+fmt.Sprintf(format, values...)) }
	for n := range 4 {
		if c.Args != nil && c.Args(c, slices.Repeat([]string{"x"}, n)) == nil {
			say("takes %d", n)
		}
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		say("--%s %s %q", f.Name, f.Value.Type(), f.DefValue)
		if f.Shorthand != "" {
			say("-%s --%s", f.Shorthand, f.Name)
		}
	})
	for _, format := range []string{"text", "json", "yaml", "markdown"} {
		if c.Flags().Lookup("output") != nil && c.Flags().Set("output", format) == nil && c.PreRunE(c, nil) == nil {
			say("writes %s", format)
		}
	}
	if _, table, ok := strings.Cut(c.Long, "Exit codes:\n"); ok {
		for _, code := range exits.FindAllStringSubmatch(table, -1) {
			say("exits with %s", code[1])
		}
	}
	for _, sub := range c.Commands() {
		all = append(all, commands(sub)...)
	}
	return all
}

// outcomes returns the outcomes of syncs with their exit codes, and the words for events.
func outcomes() []string {
	all := []string{fmt.Sprintf("exit code of bad usage: %d", cli.ExitUsage), fmt.Sprintf("exit code of changes: %d", cli.ExitChanges)}
	for _, outcome := range metrics.SyncOutcomes {
		all = append(all, fmt.Sprintf("exit code of %s: %d", outcome, cli.ExitCode(lifecycle.Outcome(outcome))))
	}
	for _, kind := range notices.Kinds {
		all = append(all, "notification of "+string(kind))
	}
	return all
}

func shapes(source *sourceTypes, types map[string]any, output bool) (all []string) {
	for name, value := range types {
		all = append(all, shape(name+" ", source.typeOf(value), output, "")...)
	}
	return all
}

// shape lists the fields of a type as JSON has them, each with its kind.
func shape(path string, t reflect.Type, output bool, mark string, above ...reflect.Type) (all []string) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if kind := simple(t); kind != "" {
		return []string{path + " " + kind + mark}
	}
	switch t.Kind() { // simple returns the kind of a value without fields; empty if it has some.
	case reflect.Slice, reflect.Array:
		return shape(path+"[]", t.Elem(), output, mark, above...)
	case reflect.Map:
		return shape(path+".*", t.Elem(), output, mark, above...)
	}
	if slices.Contains(above, t) { // it holds others of its kind
		return nil
	}
	for i := range t.NumField() {
		field := t.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		below, at := mark, path+"."+name
		if output && strings.Contains(options, "omit") {
			below = optional
		}
		switch {
		case name == "-", !field.IsExported() && !field.Anonymous:
			continue
		case name == "" && field.Anonymous:
			at = path
		case name == "":
			at = path + "." + field.Name
		}
		all = append(all, shape(strings.Replace(at, " .", " ", 1), field.Type, output, below, append(slices.Clone(above), t)...)...)
	}
	return all
}

// simple is the kind of a value without fields; empty if it has some.
func simple(t reflect.Type) string {
	value := reflect.New(t).Interface()
	_, isText := value.(encoding.TextMarshaler)
	if _, isJSON := value.(json.Marshaler); isJSON || isText {
		var is any
		if text, err := json.Marshal(value); err != nil || json.Unmarshal(text, &is) != nil || is == nil {
			return "any"
		}
		t = reflect.TypeOf(is)
	}
	switch kind := t.Kind(); {
	case kind == reflect.Bool:
		return "boolean"
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "string"
	case kind == reflect.Interface:
		return "any"
	case kind >= reflect.Int && kind <= reflect.Float64:
		return "number"
	}
	return ""
}

var labelOf = regexp.MustCompile(`(\w+="[^"]*")`)

// shownMetrics returns perch's own metrics, with their types and the initial values of their labels.
func shownMetrics(t *testing.T) (all []string) {
	t.Helper()
	var text strings.Builder
	if err := metrics.New("v1").WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(text.String()) {
		if metric, isType := strings.CutPrefix(line, "# TYPE "); isType {
			all = append(all, strings.TrimSpace(metric))
		}
		name, labels, _ := strings.Cut(line, "{")
		for _, label := range labelOf.FindAllString(labels, -1) {
			if !strings.HasPrefix(line, "#") && !strings.HasPrefix(label, "le=") {
				all = append(all, name+" "+label)
			}
		}
	}
	return all
}

// matches returns what the groups of a pattern match in a text.
func matches(text, pattern string) (all []string) {
	for _, found := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, strings.TrimSpace(strings.Join(found[1:], " ")))
	}
	return all
}

// textOf returns the text of the project's files, and of the code in its folders.
func textOf(t *testing.T, paths ...string) string {
	t.Helper()
	var all strings.Builder
	for _, path := range paths {
		root := filepath.Join("../..", path)
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || path != root && (filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go")) {
				return err
			}
			text, err := os.ReadFile(path)
			all.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}
