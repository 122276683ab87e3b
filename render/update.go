package render

import "bytes"

// UpdateNotice is the first line of a file that Update has made. It warns against edits by hand, of which the kubelet would apply only some
// (pkg/kubelet/container/helpers.go, pickFieldsToHash).
const UpdateNotice = "# Before you edit this file by hand, delete metadata.uid: with it the kubelet ignores all changes but those of images.\n"

// Update is Bytes for a Pod that runs already, under this UID: the kubelet updates that Pod instead of replacing it. The UID is no
// part of the content.
func (m Manifest) Update(attempt int, uid string) []byte {
	text := marshal(m.stamped(attempt, uid))
	if bytes.HasPrefix(text, []byte("{")) {
		return text // JSON, which has no comments
	}
	return append([]byte(UpdateNotice), text...)
}
