package config

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// kubeletConfiguration is the kubelet configuration file merged with its drop-ins. Defaults are not applied.
type kubeletConfiguration = kubeletv1beta1.KubeletConfiguration

// readKubeletFile reads a kubelet configuration file. It ignores unknown fields, which may belong to another Kubernetes
// version. Field names are case-sensitive (pkg/kubelet/kubeletconfig/util/codec).
func readKubeletFile(path string) (kubeletConfiguration, error) {
	var file kubeletConfiguration
	data, err := os.ReadFile(path)
	if err != nil {
		return file, fmt.Errorf("read kubelet configuration: %w; "+
			"set kubelet.config to the correct path, or set kubelet.staticPodPath and kubelet.healthz", err)
	}
	if data, err = strictyaml.ConvertToJSON(data); err == nil {
		err = kjson.UnmarshalCaseSensitivePreserveInts(data, &file)
	}
	if err != nil {
		return file, fmt.Errorf("parse kubelet configuration %s: %w", path, err)
	}
	// A relative path is relative to the file (pkg/kubelet/kubeletconfig/configfiles, resolveRelativePaths).
	for _, field := range []*string{&file.StaticPodPath, &file.TLSCertFile, &file.TLSPrivateKeyFile, &file.Authentication.X509.ClientCAFile} {
		*field = makeAbsolute(*field, filepath.Dir(path))
	}
	return file, nil
}

// mergeDropIns merges the .conf files under --config-dir into the kubelet configuration, recursively and in lexical
// order, as the kubelet does (cmd/kubelet/app/server.go, mergeKubeletConfigurations). An invalid drop-in is an error,
// because it prevents the kubelet from starting.
func mergeDropIns(config kubeletConfiguration, dir string) (result kubeletConfiguration, err error) {
	merged, err := json.Marshal(config)
	if err != nil {
		return config, err
	}
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Ext(entry.Name()) != ".conf" {
			return err
		}
		patch, err := readDropIn(path)
		if err == nil {
			merged, err = jsonpatch.MergePatch(merged, patch)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return config, fmt.Errorf("read kubelet configuration drop-ins: %w; the kubelet cannot start until this is fixed", err)
	}
	if err := json.Unmarshal(merged, &result); err != nil {
		return config, fmt.Errorf("merge kubelet configuration drop-ins from %s: %w", dir, err)
	}
	return result, nil
}

func readDropIn(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := strictyaml.CheckCost(data); err != nil {
		return nil, err
	}
	var patch map[string]any
	if err := yaml.UnmarshalStrict(data, &patch); err != nil {
		return nil, err
	}
	version := kubeletv1beta1.SchemeGroupVersion.String()
	if patch["apiVersion"] != version || patch["kind"] != "KubeletConfiguration" {
		return nil, fmt.Errorf("not a %s KubeletConfiguration", version)
	}
	return json.Marshal(patch)
}
