package podcheck

import (
	"cmp"
	"errors"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/apis/core/validation"
	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// DecodeConfigMap decodes a ConfigMap from JSON and reports everything that an API server would reject or silently
// drop. It always returns the decodable part, so that Pods that use the ConfigMap do not get follow-up errors.
func DecodeConfigMap(text []byte) (*corev1.ConfigMap, strictyaml.Problems) {
	configMap, internal := new(corev1.ConfigMap), new(core.ConfigMap)
	return configMap, decodeAndValidate(text, configMap, internal, func() field.ErrorList { return validation.ValidateConfigMap(internal) })
}

// DecodeSecret is like DecodeConfigMap, but for a Secret. Values from stringData are merged into Data.
func DecodeSecret(text []byte) (*corev1.Secret, strictyaml.Problems) {
	secret, internal := new(corev1.Secret), new(core.Secret)
	problems := decodeAndValidate(text, secret, internal, func() field.ErrorList { return validation.ValidateSecret(internal) })
	secret.Data = internal.Data
	secret.StringData = nil
	return secret, problems
}

// decodeAndValidate decodes JSON into obj, converts obj to the internal Kubernetes type and validates the result.
func decodeAndValidate(text []byte, obj metav1.Object, internal any, validate func() field.ErrorList) (problems strictyaml.Problems) {
	strictErrs, err := kjson.UnmarshalStrict(text, obj)
	if err != nil {
		return explainDecodeError(text, obj, err)
	}
	for _, err := range strictErrs {
		p := strictyaml.Problem{Message: err.Error()}
		if fieldErr, ok := errors.AsType[kjson.FieldError](err); ok {
			p.Field = fieldErr.FieldPath()
			p.Message = "unknown field"
		}
		problems = append(problems, p)
	}
	obj.SetNamespace(cmp.Or(obj.GetNamespace(), metav1.NamespaceDefault))
	if err := legacyscheme.Scheme.Convert(obj, internal, nil); err != nil {
		return append(problems, strictyaml.Problem{Message: err.Error()})
	}
	for _, p := range toProblems(validate()) {
		if p.Field == "[]" { // ValidateConfigMap reports the total size at an empty path.
			p.Field = "data"
		}
		problems = append(problems, p)
	}
	return problems
}

// explainDecodeError reports each field that cannot be decoded, and decodes the others. The decoder's own error
// mentions Go types but not the key.
func explainDecodeError(text []byte, into any, err error) strictyaml.Problems {
	problems := strictyaml.DecodePartial(strictyaml.FromJSON(text), into)
	if len(problems) == 0 {
		return strictyaml.Problems{{Message: err.Error()}}
	}
	_, isSecret := into.(*corev1.Secret)
	for i := range problems {
		p := &problems[i]
		p.Line = 0 // The text is not the user's file.
		isBase64Field := strings.HasPrefix(p.Field, "binaryData") || isSecret && strings.HasPrefix(p.Field, "data")
		switch {
		case strings.Contains(p.Message, "illegal base64"):
			p.Message = "is not valid base64"
		case isBase64Field && strings.HasPrefix(p.Message, "must be a list"): // The Go type is []byte.
			p.Message = strings.Replace(p.Message, "a list", "a base64-encoded string", 1)
		}
	}
	return problems
}
