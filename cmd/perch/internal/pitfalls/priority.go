package pitfalls

import "fmt"

const mirrorImpact = "so the API server would deny the mirror Pod, and kubectl would not show this Pod"

// systemPriorities holds the classes that every cluster has (k8s.io/kubernetes/pkg/apis/scheduling/v1, systemPriorityClasses).
var systemPriorities = map[string]int32{"system-node-critical": 2000001000, "system-cluster-critical": 2000000000}

// checkPriority warns about a priority that admission would not compute from the Pod's class
// (k8s.io/kubernetes/plugin/pkg/admission/priority, admitPod). Without a class, that is normally zero.
func checkPriority(s subject) []string {
	priority := s.Pod.Spec.Priority
	class := s.Pod.Spec.PriorityClassName
	value, isSystemClass := systemPriorities[class]
	switch {
	case priority == nil || *priority == value:
		return nil
	case class == "":
		return []string{"spec.priority is set without spec.priorityClassName, " + mirrorImpact +
			"; name the PriorityClass that has this value, or remove the priority"}
	case isSystemClass:
		return []string{fmt.Sprintf("spec.priority is not the value of the class %s, %s; set it to %d", class, mirrorImpact, value)}
	default:
		return nil // Only the cluster knows the value of any other class.
	}
}
