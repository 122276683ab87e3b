package webhook

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// maxCertificateBytes limits the size of a certificate file, including its chain.
const maxCertificateBytes = 256 << 10

// keyPairLoader reloads a certificate and its key on every handshake, so that rotation does not require a restart.
type keyPairLoader struct {
	certificateFile, keyFile string
	log                      logrus.FieldLogger
	faults                   *faults.Set

	mutex sync.Mutex
	// lastValid is served while the two files do not match during a rotation, so that no push event is lost.
	lastValid *tls.Certificate
	warned    bool
}

// getCertificate returns the key pair on disk, or the last valid pair if loading fails.
func (p *keyPairLoader) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	pair, err := loadKeyPair(p.certificateFile, p.keyFile)
	switch {
	case err == nil:
		p.lastValid = &pair
		p.warned = false
	case p.lastValid == nil:
		return nil, err
	case !p.warned:
		p.log.WithError(err).Warn("failed to reload the webhook certificate; using the previous one")
		p.warned = true
	}
	p.faults.Record(certificateFault, err)
	return p.lastValid, nil
}

func loadKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	chain, err := ReadCertificate(certificateFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read certificateFile: %w", err)
	}
	privateKey, err := secretfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("read keyFile: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, privateKey)
	if err != nil {
		return pair, fmt.Errorf("certificateFile %s and keyFile %s: %w", certificateFile, keyFile, err)
	}
	return pair, nil
}

// ReadCertificate reads a certificate file. The file must be a regular file of limited size. It may be world-readable,
// but must not be writable by other users.
func ReadCertificate(path string) ([]byte, error) {
	// O_NONBLOCK prevents a FIFO at this path from blocking the handshake.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", secretfile.Quote(path), errors.Unwrap(err))
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Mode().Perm()&0o022 != 0:
		return nil, fmt.Errorf("%s is writable by other users (mode %04o); run: chmod go-w %s", path, info.Mode().Perm(), path)
	case info.Size() > maxCertificateBytes:
		return nil, fmt.Errorf("%s exceeds %d bytes", path, maxCertificateBytes)
	}
	return io.ReadAll(io.LimitReader(file, maxCertificateBytes))
}
