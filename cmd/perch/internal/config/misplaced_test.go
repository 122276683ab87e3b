package config

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/signature"
)

var credentialFieldPattern = regexp.MustCompile(`(File|\.kubeconfig|\.clientKey|\.allowedSigners|\.identities\[0\])$`)

// listTextFields calls visit with each string field below a type, and a function that builds a document with only that field.
func listTextFields(t reflect.Type, path string, build func(any) any, visit func(path string, build func(any) any)) {
	switch t.Kind() {
	case reflect.String:
		visit(strings.TrimPrefix(path, "."), build)
	case reflect.Pointer:
		listTextFields(t.Elem(), path, build, visit)
	case reflect.Slice:
		listTextFields(t.Elem(), path+"[0]", func(value any) any { return build([]any{value}) }, visit)
	case reflect.Struct:
		for field := range t.Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
				listTextFields(field.Type, path+"."+name, func(value any) any { return build(map[string]any{name: value}) }, visit)
			}
		}
	default:
	}
}

func TestAgentConfiguration_NeverQuotesASecretInPlaceOfAFile(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", t.TempDir())
	var count int
	listTextFields(reflect.TypeFor[AgentConfiguration](), "", func(value any) any { return value }, func(field string, build func(any) any) {
		if !credentialFieldPattern.MatchString(field) {
			return
		}
		count++
		secrets := []string{"hunter2", "hunter2/K7+x", "https://hooks.test/hunter2", "hunter2\nhunter2"}
		if strings.HasSuffix(field, "File") { // The other fields are for PEM and YAML, which cannot start with a slash.
			secrets = append(secrets, "/hunter2/K7+x")
		}
		for _, secret := range secrets {
			t.Run(field+"="+strconv.Quote(secret), func(t *testing.T) {
				var c AgentConfiguration
				data, err := json.Marshal(build(secret))
				if err != nil || json.Unmarshal(data, &c) != nil {
					t.Fatalf("failed to decode %s: %v", data, err)
				}
				c.Webhook.Listen = "127.0.0.1:9292"
				c.Source.Verify.Mode = signature.ModeRequired
				c.setDefaults()
				problems := c.validate().Error()
				if !strings.Contains(problems, field+": must be an absolute") && !strings.Contains(problems, field+": is not an absolute") {
					problems += c.checkFiles().Error()
				}
				if strings.Contains(problems, "hunter2") || !strings.Contains(problems, field) {
					t.Errorf("want the field without its value, got:\n%s", problems)
				}
			})
		}
	})
	if count < 30 {
		t.Errorf("found only %d fields", count)
	}
}

func TestParse_NeverQuotesAPasswordThatLooksLikeAnAlias(t *testing.T) {
	_, err := Parse("perch.yaml", []byte("source:\n  auth:\n    passwordFile: *hunter2\n"))
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "line 3: invalid YAML: passwordFile") {
		t.Errorf("got %v, want the line and the field without its value", err)
	}
}
