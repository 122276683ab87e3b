package render

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"

	"sigs.k8s.io/kustomize/api/resource"
)

// ConfigMapValue is the value of one key of a ConfigMap, before node variables are substituted.
type ConfigMapValue struct {
	Key  string
	Data []byte

	configs *configObjects
	object  *resource.Resource
}

// ListConfigMapValues returns the values of all ConfigMaps of an overlay, whether or not a Pod uses them. isBuilt is false
// if kustomize cannot build the overlay.
func (b *Batch) ListConfigMapValues(ctx context.Context, overlay string) (values []ConfigMapValue, isBuilt bool, err error) {
	part, err := b.buildOverlay(ctx, overlay)
	if err != nil || part.objects == nil {
		return nil, false, err
	}
	configs, _ := part.walker.splitConfigObjects(part.objects.Resources())
	for _, name := range slices.Sorted(maps.Keys(configs.resources["ConfigMap"])) {
		object := configs.resources["ConfigMap"][name]
		texts, binaries := object.GetDataMap(), object.GetBinaryDataMap()
		for _, key := range slices.Sorted(maps.Keys(texts)) {
			values = append(values, ConfigMapValue{Key: key, Data: []byte(texts[key]), configs: configs, object: object})
		}
		for _, key := range slices.Sorted(maps.Keys(binaries)) {
			// Rendering rejects invalid Base64 in a ConfigMap that a Pod uses.
			if data, err := base64.StdEncoding.DecodeString(binaries[key]); err == nil {
				values = append(values, ConfigMapValue{Key: key, Data: data, configs: configs, object: object})
			}
		}
	}
	return values, true, nil
}

// Locate returns the file that defines the value. The line is 0 if the value is the whole file.
func (v ConfigMapValue) Locate() (file string, line int) {
	field := "data[" + v.Key + "]"
	if _, isBinary := v.object.GetBinaryDataMap()[v.Key]; isBinary {
		field = "binaryData[" + v.Key + "]"
	}
	at := v.configs.locateContent(v.object, field)
	return at.file, at.line
}
