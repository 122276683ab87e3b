package apiclient

import (
	"bytes"
	"encoding/json"
	"errors"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// These are the media types of responses. Metadata is sufficient for a Node that was patched or is only checked for
// existence; a full Node with its image list can be tens of KiB. For a list of Nodes, protobuf is several times cheaper
// for both sides.
const (
	mediaTypeJSON         = "application/json"
	mediaTypeMetadata     = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
	mediaTypeMetadataList = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
	mediaTypeProtobuf     = "application/vnd.kubernetes.protobuf,application/json"
)

// acceptHeader returns the Accept header for a response that is decoded into out. out is nil if the response is not
// needed.
func acceptHeader(out any) string {
	switch out.(type) {
	case *corev1.NodeList:
		return mediaTypeProtobuf
	case nil, *metav1.PartialObjectMetadata:
		return mediaTypeMetadata
	case *metav1.PartialObjectMetadataList:
		return mediaTypeMetadataList
	}
	return mediaTypeJSON
}

// protobufMagic is the prefix of a protobuf-encoded object (k8s.io/apimachinery/pkg/runtime/serializer/protobuf).
var protobufMagic = []byte("k8s\x00")

// decodeResponse decodes a JSON or protobuf response into out.
func decodeResponse(data []byte, out any) error {
	data, isProtobuf := bytes.CutPrefix(data, protobufMagic)
	if !isProtobuf {
		return json.Unmarshal(data, out)
	}
	message, ok := out.(interface{ Unmarshal(data []byte) error })
	if !ok {
		return errors.New("unexpected protobuf response")
	}
	var envelope runtime.Unknown
	if err := envelope.Unmarshal(data); err != nil {
		return err
	}
	return message.Unmarshal(envelope.Raw)
}
