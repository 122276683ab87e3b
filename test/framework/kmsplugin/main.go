// Kmsplugin is a KMS v2 plugin for tests. It derives its only key from the name in --key.
package main

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"flag"
	"log"
	"os"
	"time"

	"k8s.io/kms/pkg/service"
)

func main() {
	socket := flag.String("listen", "", "path of the socket")
	name := flag.String("key", "", "name of the key")
	flag.Parse()
	log.Fatal(serve(*socket, *name))
}

func serve(socket, name string) error {
	key := sha256.Sum256([]byte(name))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return err
	}
	_ = os.Remove(socket) // An earlier container may have left it.
	return service.NewGRPCService(socket, 3*time.Second, plugin{name: name, aead: aead}).ListenAndServe()
}

type plugin struct {
	name string
	aead cipher.AEAD
}

func (p plugin) Status(context.Context) (*service.StatusResponse, error) {
	return &service.StatusResponse{Version: "v2", Healthz: "ok", KeyID: p.name}, nil
}

func (p plugin) Encrypt(_ context.Context, _ string, plaintext []byte) (*service.EncryptResponse, error) {
	return &service.EncryptResponse{Ciphertext: p.aead.Seal(nil, nil, plaintext, nil), KeyID: p.name}, nil
}

func (p plugin) Decrypt(_ context.Context, _ string, request *service.DecryptRequest) ([]byte, error) {
	return p.aead.Open(nil, nil, request.Ciphertext, nil)
}
