package volumes

import (
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
)

// ReadKeyring returns the keys that the API server of a Pod reads on this node.
func (d *Dir) ReadKeyring(m render.Manifest) keyring.Keyring {
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	return keyring.Read(server.Settings, func(file string) ([]byte, error) { return d.ReadMountedFile(m, server.Container, file) })
}

// ReadUneditedKeyring is like ReadKeyring, but ignores manual edits of the volumes in the manifest.
func (d *Dir) ReadUneditedKeyring(m render.Manifest) keyring.Keyring {
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	return keyring.Read(server.Settings, func(file string) ([]byte, error) { return d.readFile(m, server.Container, file, false) })
}
