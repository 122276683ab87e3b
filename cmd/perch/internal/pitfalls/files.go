package pitfalls

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/guard"
)

// checkMountedFiles warns about the flags of the control plane that name a missing or malformed file of a ConfigMap or Secret.
func checkMountedFiles(s subject) (messages []string) {
	for _, component := range controlplane.Detect(s.Pod) {
		for _, flag := range component.Flags() {
			for _, file := range listInputPaths(component, flag) {
				if problem := s.describeFileProblem(component, file); problem != "" {
					messages = append(messages, fmt.Sprintf("--%s names %s, %s", flag, file, problem))
				}
			}
		}
	}
	return messages
}

// listInputPaths returns the paths in the copies of a flag that take effect. It omits logs and directories, which need not exist.
func listInputPaths(component controlplane.Component, flag string) (files []string) {
	if controlplane.IsLogFlag(flag) || strings.HasSuffix(flag, "-dir") {
		return nil
	}
	values := []string{component.Get(flag)}
	if guard.IsRepeatable(flag) || flag == "tls-sni-cert-key" {
		values = component.Values(flag)
	}
	for _, value := range values {
		// A value may list several files, as in --tls-sni-cert-key=a.crt,a.key:example.com.
		for word := range strings.SplitSeq(value, ",") {
			if flag == "tls-sni-cert-key" {
				word, _, _ = strings.Cut(word, ":")
			}
			if path.IsAbs(word) {
				files = lists.AppendUnique(files, word)
			}
		}
	}
	return files
}

// describeFileProblem returns the problem of a file in a container and its fix, or an empty string.
func (s subject) describeFileProblem(component controlplane.Component, file string) string {
	hostFile, _ := controlplane.HostFile(s.Pod, component.Container, file) // The path is empty after an error.
	volume, isRendered := s.findRenderedVolume(hostFile)
	if !isRendered {
		return ""
	}
	name, isBelowRoot := strings.CutPrefix(hostFile, volume.Path()+"/")
	if isBelowRoot && !volume.Paths()[name] {
		return "which the ConfigMap or Secret that is mounted there does not have; add the key, or correct the path"
	}
	data, err := s.read(s.Manifest, component.Container, file) // This reports a costly file of any name.
	if err != nil {
		return ""
	}
	extensions := []string{path.Ext(file), path.Ext(name)} // They may differ with a subPath.
	isJSON := slices.Contains(extensions, ".json")
	if !isJSON && !slices.Contains(extensions, ".yaml") && !slices.Contains(extensions, ".yml") {
		return ""
	}
	if problem := describeSyntaxError(data, isJSON); problem != "" {
		return "which is " + problem + "; correct the file"
	}
	return ""
}

// findRenderedVolume returns the ConfigMap or Secret whose directory on the node contains a path.
func (s subject) findRenderedVolume(hostPath string) (configmap.Directory, bool) {
	if !paths.IsWithin(hostPath, configmap.Root) { // This saves the digests of the volumes.
		return configmap.Directory{}, false
	}
	for _, volume := range s.Volumes {
		if paths.IsWithin(hostPath, volume.Path()) {
			return volume, true
		}
	}
	return configmap.Directory{}, false
}

var yamlLinePattern = regexp.MustCompile(`^yaml: (line \d+):`)

// describeSyntaxError returns only the format and the line of an error, because a parser's message may quote the file.
//
// Kubernetes ignores the name of a file. It takes the content for JSON if that starts with a brace, and otherwise reads the
// first YAML document (k8s.io/apimachinery/pkg/runtime/serializer/json, RecognizesData). However, a kubeconfig and etcd's
// configuration are always read as YAML, so only a file that is named like JSON has to be JSON.
func describeSyntaxError(data []byte, isNamedJSON bool) string {
	if utilyaml.IsJSONBuffer(data) {
		syntax, isInvalid := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(json.RawMessage)))
		if !isInvalid {
			return ""
		}
		if isNamedJSON {
			lineBreaks := strings.Count(string(data[:syntax.Offset-1]), "\n")
			return fmt.Sprintf("not valid JSON near line %d", lineBreaks+1)
		}
	}
	_, err := strictyaml.ConvertToJSON(data)
	if err == nil {
		return ""
	}
	if match := yamlLinePattern.FindStringSubmatch(err.Error()); match != nil {
		return "not valid YAML near " + match[1]
	}
	return "not valid YAML"
}
