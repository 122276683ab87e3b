package lifecycle

// Advice describes a problem and its fix.
type Advice struct {
	// Problem is published on the Node if the advice becomes a warning, so anyone who can read Nodes may see it.
	Problem string
	// Detail holds the errors, the content of files and the output of programs that explain the problem. It may be empty.
	Detail string
	// Fix may be empty.
	Fix string
}

// Describe returns the text in the form "problem: detail".
func (a Advice) Describe() string {
	if a.Detail == "" {
		return a.Problem
	}
	return a.Problem + ": " + a.Detail
}

// String returns the text for people, in the form "problem: detail; fix".
func (a Advice) String() string {
	if a.Fix == "" {
		return a.Describe()
	}
	return a.Describe() + "; " + a.Fix
}

// FormatAdvice returns the text of each advice.
func FormatAdvice(list []Advice) (texts []string) {
	for _, advice := range list {
		texts = append(texts, advice.String())
	}
	return texts
}

// OutputHint follows the reason of a failure whose output may contain secrets, and is therefore not published.
const OutputHint = " (`perch status` on the node shows its output)"
