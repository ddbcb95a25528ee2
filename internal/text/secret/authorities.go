package secret

import (
	"crypto/x509"
	"fmt"
	"os"
)

// Authorities reads the certificates of a PEM file, by which a client verifies the server that gets its credentials.
func Authorities(path string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s: contains no PEM certificate", path)
	}
	return pool, nil
}
