package scaffold

import (
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// site is the location of a string, or of a list of strings, in a Pod.
type site struct {
	pod render.Manifest
	// path has the field names, and the names of the list items that have one.
	path []string
}

func (s site) child(name string) site {
	s.path = append(slices.Clip(s.path), name)
	return s
}

// field returns the last element of the path.
func (s site) field() string {
	if len(s.path) == 0 {
		return ""
	}
	return s.path[len(s.path)-1]
}

// keyFields identify an object or a list item. They never hold variables, because kustomize matches them before variables
// are substituted.
var keyFields = []string{"apiVersion", "kind", "name", "namespace", "mountPath", "secretName"}

func (s site) isKey() bool { return slices.Contains(keyFields, s.field()) }

// isNameLike reports whether a string is a name that all nodes share, even if one node happens to be named like it.
func (s site) isNameLike() bool {
	return s.isKey() || s.field() == "image" || s.field() == "fieldPath" || slices.Contains(s.path, "labels")
}

// isArgumentList reports whether a field holds the flags of a container.
func isArgumentList(field string) bool { return field == "command" || field == "args" }

// parseFlag parses one item of an argument list, and returns false if it is not a flag.
func parseFlag(argument string) (controlplane.Flag, bool) {
	flags := controlplane.ParseFlags([]string{argument})
	if len(flags) == 0 {
		return controlplane.Flag{}, false
	}
	return flags[0], true
}

// flagName returns the flag of an argument as it is spelled, such as --v for --v=2, or "" if the argument is positional.
func flagName(argument string) string {
	if _, isFlag := parseFlag(argument); !isFlag {
		return ""
	}
	name, _, _ := strings.Cut(argument, "=")
	return name
}

// flagPrefix returns the flag of an argument with its equals sign, or "" if the argument does not have that form.
func flagPrefix(argument string) string {
	if flag, _ := parseFlag(argument); flag.HasValue {
		return strings.TrimSuffix(argument, flag.Value)
	}
	return ""
}

// valuePrefix returns the part of a string that stays in the manifest if the rest becomes a variable: the flag with its
// equals sign, or the repository of an image with its colon.
func (s site) valuePrefix(text string) string {
	if prefix := imageRepository(text) + ":"; s.field() == "image" && strings.HasPrefix(text, prefix) {
		return prefix
	}
	return flagPrefix(text)
}

// maxGeneratedKeyLength leaves room for a number within the limit on the length of a variable's key.
const maxGeneratedKeyLength = 60

// variableName returns the key for a variable that stands for text, such as etcdSnapshotCount.
func (s site) variableName(text string) string {
	var words []string
	switch field := s.field(); {
	case flagName(text) != "":
		words = []string{flagName(text)}
	case isArgumentList(field):
		words = []string{"argument"}
	case field == "image":
		words = []string{"image"}
	case field == "value" && len(s.path) > 1:
		words = []string{s.path[len(s.path)-2]}
	case len(s.path) > 0 && s.path[0] == "metadata":
		words = []string{strings.TrimPrefix(field[strings.LastIndexByte(field, '/')+1:], s.pod.Name+".")}
	default:
		words = s.path[max(len(s.path)-2, 1):]
	}
	name := toCamelCase(s.pod.Name + " " + strings.Join(words, " "))
	return name[:min(len(name), maxGeneratedKeyLength)]
}

// isGeneratedName reports whether init could have chosen a key for a variable that stands for text.
func (s site) isGeneratedName(key, text string) bool {
	suffix, found := strings.CutPrefix(key, s.variableName(text))
	return found && strings.Trim(suffix, "0123456789") == ""
}

// toCamelCase joins the words of text into a valid key.
func toCamelCase(text string) string {
	name := ""
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return !isAlphanumeric(r) }) {
		if word == strings.ToUpper(word) {
			word = strings.ToLower(word)
		}
		if name == "" && word[0] <= '9' {
			name = "pod"
		}
		if name != "" {
			word = strings.ToUpper(word[:1]) + word[1:]
		}
		name += word
	}
	return name
}

// These etcd flags differ between the first node of a kubeadm cluster and each node that joins it. They are variables even
// in a fleet of one node, so that the entry of a joining node can be written in advance.
const (
	initialClusterFlag      = "--initial-cluster"
	initialClusterStateFlag = "--initial-cluster-state"
)

func (s site) isMembershipFlag(text string) bool {
	_, isEtcd := controlplane.Find(s.pod.Pod, controlplane.Etcd)
	return isEtcd && (flagName(text) == initialClusterFlag || flagName(text) == initialClusterStateFlag)
}

// isDisposable reports whether a value may be overwritten without a record, because kubeadm chose it rather than a person.
func (s site) isDisposable(old, replacement string) bool {
	if s.field() == "image" {
		return imageRepository(old) == imageRepository(replacement)
	}
	return old == "" || s.isMembershipFlag(old) || s.isIdentity(old) || isKubeadmDefault(s.pod.Pod, s.field(), old)
}

// isIdentity reports whether kubeadm derives a string from the node's name or address.
func (s site) isIdentity(text string) bool {
	if flagName(text) != "" {
		return isIdentityField(s.pod, "[="+flagName(text)+"=]")
	}
	return isIdentityField(s.pod, s.field())
}

// expectsNodeName reports whether a string has a node's name as the host of a URL, or is an argument or a value that
// equals that name. kubeadm's other flags are the same on all nodes, even if they read --cluster-name=kubernetes.
func (s site) expectsNodeName(text, name string) bool {
	flag, isFlag := parseFlag(text)
	switch {
	case s.isIdentity(text) && flag.Value == name, strings.Contains(text, "://"+name+":"):
		return true
	case !isFlag:
		return text == name && (s.field() == "value" || s.field() == "hostname" || isArgumentList(s.field()))
	}
	return flag.Value == name && !slices.ContainsFunc(controlplane.Detect(s.pod.Pod), func(c controlplane.Component) bool {
		_, isSetByKubeadm := kubeadmFlags[c.Name][flag.Name]
		return isSetByKubeadm
	})
}

// walkStrings calls visit for each string and each list of strings in the source of a Pod. For each of the documents, it
// passes the value at the same place, or nil.
func walkStrings(node *kyaml.Node, at site, documents []any, visit func(node *kyaml.Node, at site, values []any)) {
	descend := func(child *kyaml.Node, at site, find func(parent any) any) {
		walkStrings(child, at, lists.Map(documents, find), visit)
	}
	switch {
	case isString(node), isStringList(node):
		visit(node, at, documents)
	case node.Kind == kyaml.MappingNode:
		for i := 0; i < len(node.Content); i += 2 {
			key := node.Content[i].Value
			descend(node.Content[i+1], at.child(key), func(parent any) any { return asMap(parent)[key] })
		}
	case node.Kind == kyaml.SequenceNode:
		for i, item := range node.Content {
			itemSite := at
			if name := edit.FindValue(item, "name"); name != nil {
				itemSite = at.child(name.Value)
			}
			descend(item, itemSite, func(parent any) any {
				if j := findCounterpart(at.field(), item, i, asList(parent)); j >= 0 {
					return asList(parent)[j]
				}
				return nil
			})
		}
	}
}

// findCounterpart returns the index in list of the item that corresponds to the source item at index i, or -1.
func findCounterpart(field string, item *kyaml.Node, i int, list []any) int {
	var decoded any
	if err := item.Decode(&decoded); err == nil && itemName(decoded) != "" {
		return findItem(field, list, decoded)
	}
	if i < len(list) {
		return i
	}
	return -1
}

func isString(node *kyaml.Node) bool {
	return node.Kind == kyaml.ScalarNode && node.ShortTag() == kyaml.NodeTagString
}

func isStringList(node *kyaml.Node) bool {
	return node.Kind == kyaml.SequenceNode && !slices.ContainsFunc(node.Content, func(item *kyaml.Node) bool { return !isString(item) })
}

// stringNodes returns the items of a list of strings, or a string as the only item.
func stringNodes(node *kyaml.Node) []*kyaml.Node {
	if node.Kind == kyaml.SequenceNode {
		return node.Content
	}
	return []*kyaml.Node{node}
}

// asStrings returns a decoded list of strings, or false if value is anything else.
func asStrings(value any) ([]string, bool) {
	list, ok := value.([]any)
	texts := make([]string, len(list))
	for i := 0; ok && i < len(list); i++ {
		texts[i], ok = list[i].(string)
	}
	return texts, ok
}
