package render

import "strconv"

// Stamp is the metadata that perch adds to a manifest file, and that its Pod and sandbox inherit. It is zero if there
// is none.
type Stamp struct {
	// Digest is the digest at the time of writing. It differs from Manifest.Digest if the file has been edited since.
	Digest  string
	Attempt int
	// UID is the UID of the running Pod if the file updates that Pod in place. See Manifest.Update.
	UID string
}

// StampOf returns the stamp in annotations. Missing or invalid values are zero.
func StampOf(annotations map[string]string) Stamp {
	stamp := Stamp{Digest: annotations[DigestAnnotation]}
	if attempt, err := strconv.ParseUint(annotations[AttemptAnnotation], 10, 31); err == nil {
		stamp.Attempt = int(attempt)
	}
	return stamp
}

// IsOn reports whether the annotations of a Pod or sandbox match the stamp. It ignores the UID, which is not an
// annotation.
func (s Stamp) IsOn(annotations map[string]string) bool {
	return StampOf(annotations) == Stamp{Digest: s.Digest, Attempt: s.Attempt}
}
