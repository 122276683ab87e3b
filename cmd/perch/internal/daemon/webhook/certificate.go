package webhook

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/secretfile"
)

const fileBytes = 256 << 10 // of a certificate with its chain

// keyPair is a certificate and its key. They are read at each handshake, so that a renewal needs no restart.
type keyPair struct {
	certificate, key string
	log              logrus.FieldLogger

	mutex sync.Mutex
	last  *tls.Certificate // during a renewal the two files may not match; no push must be lost for that
	said  bool
}

// get returns the pair on disk, else the last good one.
func (p *keyPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	pair, err := load(p.certificate, p.key)
	switch {
	case err == nil:
		p.last, p.said = &pair, false
	case p.last == nil:
		return nil, err
	case !p.said:
		p.log.WithError(err).Warn("the webhook goes on with its last certificate")
		p.said = true
	}
	return p.last, nil
}

func load(certificate, key string) (tls.Certificate, error) {
	chain, err := ReadCertificate(certificate)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read certificateFile: %w", err)
	}
	private, err := secretfile.Read(key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read keyFile: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, private)
	if err != nil {
		return pair, fmt.Errorf("certificateFile %s and keyFile %s: %w", certificate, key, err)
	}
	return pair, nil
}

// ReadCertificate reads a small regular file. It is no secret, but others must not be able to change it.
func ReadCertificate(path string) ([]byte, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a FIFO must not block the handshake
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is no regular file", path)
	case info.Mode().Perm()&0o022 != 0:
		return nil, fmt.Errorf("%s has mode %04o, so that others can change it: chmod go-w %s", path, info.Mode().Perm(), path)
	case info.Size() > fileBytes:
		return nil, fmt.Errorf("%s is larger than %d bytes", path, fileBytes)
	}
	return io.ReadAll(io.LimitReader(file, fileBytes))
}
