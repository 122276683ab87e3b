package lifecycle

// Advice describes a problem and its fix. The fix may be empty.
type Advice struct{ Problem, Fix string }

// String returns the text for people, in the form "problem; fix".
func (a Advice) String() string {
	if a.Fix == "" {
		return a.Problem
	}
	return a.Problem + "; " + a.Fix
}

// FormatAdvice returns the text of each advice.
func FormatAdvice(list []Advice) (texts []string) {
	for _, advice := range list {
		texts = append(texts, advice.String())
	}
	return texts
}

// OutputHint follows the reason of a failure whose output may contain secrets, and therefore stays on the node.
const OutputHint = " (`perch status` on the node shows its output)"
