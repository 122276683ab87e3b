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

// ConfigMap decodes the JSON of a ConfigMap, and says everything for which an API server would refuse it, or drop a part of it in silence.
// It returns what can be read in any case, so that a Pod which uses it is not blamed for the rest.
func ConfigMap(text []byte) (*corev1.ConfigMap, strictyaml.Problems) {
	found, internal := new(corev1.ConfigMap), new(core.ConfigMap)
	return found, object(text, found, internal, func() field.ErrorList { return validation.ValidateConfigMap(internal) })
}

// Secret is ConfigMap for a Secret. All its values are in Data, wherever they were written.
func Secret(text []byte) (*corev1.Secret, strictyaml.Problems) {
	found, internal := new(corev1.Secret), new(core.Secret)
	ps := object(text, found, internal, func() field.ErrorList { return validation.ValidateSecret(internal) })
	found.Data, found.StringData = internal.Data, nil
	return found, ps
}

// object reads JSON into found, and that into Kubernetes' internal type, which it validates.
func object(text []byte, found metav1.Object, internal any, validate func() field.ErrorList) (ps strictyaml.Problems) {
	strict, err := kjson.UnmarshalStrict(text, found)
	if err != nil {
		return explainDecodeError(text, found, err)
	}
	for _, err := range strict {
		p := strictyaml.Problem{Message: err.Error()}
		if at, is := errors.AsType[kjson.FieldError](err); is {
			p.Field, p.Message = at.FieldPath(), "unknown field"
		}
		ps = append(ps, p)
	}
	found.SetNamespace(cmp.Or(found.GetNamespace(), metav1.NamespaceDefault))
	if err := legacyscheme.Scheme.Convert(found, internal, nil); err != nil {
		return append(ps, strictyaml.Problem{Message: err.Error()})
	}
	for _, p := range invalid(validate()) {
		if p.Field == "[]" { // ValidateConfigMap reports the total size at an empty path.
			p.Field = "data"
		}
		ps = append(ps, p)
	}
	return ps
}

// explainDecodeError names each field that cannot be decoded, and decodes the others. The error of the decoder has Go types but no key.
func explainDecodeError(text []byte, into any, err error) strictyaml.Problems {
	problems := strictyaml.DecodeRest(strictyaml.FromJSON(text), into)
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
			p.Message = strings.Replace(p.Message, "a list", "a string in base64", 1)
		}
	}
	return problems
}
