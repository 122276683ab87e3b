package fleet

import (
	"bytes"
	"encoding/json"
	"errors"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// The forms of an answer. Of a Node that was changed, or only has to be there, the metadata are enough: with the images that are on it it has up to
// tens of KiB. A list of Nodes costs both sides several times less in the binary form.
const (
	asJSON        = "application/json"
	asMetadata    = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
	allAsMetadata = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
	asBinary      = "application/vnd.kubernetes.protobuf,application/json"
)

// formOf returns the Accept header for an answer that is decoded into to; nil: the answer is not needed.
func formOf(to any) string {
	switch to.(type) {
	case *corev1.NodeList:
		return asBinary
	case nil, *metav1.PartialObjectMetadata:
		return asMetadata
	case *metav1.PartialObjectMetadataList:
		return allAsMetadata
	}
	return asJSON
}

// binary is how the binary form of an object begins: k8s.io/apimachinery/pkg/runtime/serializer/protobuf.
var binary = []byte("k8s\x00")

// decode reads an answer in the form in which it came.
func decode(data []byte, to any) error {
	data, is := bytes.CutPrefix(data, binary)
	if !is {
		return json.Unmarshal(data, to)
	}
	message, ok := to.(interface{ Unmarshal(data []byte) error })
	if !ok {
		return errors.New("it is in a form that was not asked for")
	}
	var envelope runtime.Unknown
	if err := envelope.Unmarshal(data); err != nil {
		return err
	}
	return message.Unmarshal(envelope.Raw)
}
