// Package built says where the programs are that a real node and the other test servers consist of.
package built

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Sops is the real sops. It is built when it is first asked for: that takes minutes, and few tests need it.
func Sops() (string, error) {
	dir, err := onDemand("sops")
	return filepath.Join(dir, "sops"), err
}

// Kubectl is conda-forge's kubectl.
func Kubectl() (string, error) {
	dir, err := onDemand("kubectl")
	return filepath.Join(dir, "bin", "kubectl"), err
}

// Ansible is the directory of conda-forge's ansible-core, which has the programs in bin.
func Ansible() (string, error) { return onDemand("ansible") }

// Haproxy is the folder with Debian's, and the libraries that it needs.
func Haproxy() (string, error) { return onDemand("haproxy") }

// Gitea is the directory of conda-forge's Gitea, which has the program and Git in bin.
func Gitea() (string, error) { return onDemand("gitea") }

// MinIO is the directory of conda-forge's MinIO, which has the server and its client in bin.
func MinIO() (string, error) { return onDemand("minio") }

func onDemand(component string) (string, error) {
	build := exec.Command("../../framework/components/build.sh", component)
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("get %s: %w\n%s", component, err, out)
	}
	dir, err := Components()
	return filepath.Join(dir, component), err
}

// Components is the folder of the real node's programs, as components/build.sh has it. It lies outside the checkout, so that each of them is built once on a machine.
func Components() (string, error) {
	if dir := os.Getenv("PERCH_TEST_CACHE"); dir != "" {
		return dir, nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the real node's programs: %w; set PERCH_TEST_CACHE", err)
	}
	return filepath.Join(dir, "perch-test"), nil
}
