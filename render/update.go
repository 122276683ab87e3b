package render

import "bytes"

// UpdateNotice is the first line of a file produced by Update. It warns against manual edits, which the kubelet would
// apply only in part (pkg/kubelet/container/helpers.go, pickFieldsToHash). The text identifies existing files on nodes
// and must not change.
const UpdateNotice = "# Before you edit this file by hand, delete metadata.uid: with it the kubelet ignores all changes but those of images.\n"

// Update is like Bytes, but sets the UID of a running Pod, so that the kubelet updates the Pod instead of replacing it.
// The UID is not part of the content.
func (m Manifest) Update(attempt int, uid string) []byte {
	text := marshal(m.stampedDocument(attempt, uid))
	if bytes.HasPrefix(text, []byte("{")) {
		return text // JSON does not support comments.
	}
	return append([]byte(UpdateNotice), text...)
}
