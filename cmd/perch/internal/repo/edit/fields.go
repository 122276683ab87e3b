package edit

import (
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// DecodeFields decodes a document as the kubelet does: keys are case-sensitive and integers are preserved.
func DecodeFields(data []byte) (fields map[string]any, err error) {
	if data, err = yaml.YAMLToJSON(data); err == nil {
		err = kjson.UnmarshalCaseSensitivePreserveInts(data, &fields)
	}
	return fields, err
}
