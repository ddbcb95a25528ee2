package webhook

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	validity = 365 * 24 * time.Hour
	// renewBefore is the remaining validity at which the credentials are replaced.
	renewBefore = validity / 3
	// clockSkew is how far the clock of the API server may be behind.
	clockSkew = 24 * time.Hour

	tokenKey = "token" // in the Secret
)

var validToken = regexp.MustCompile(`^[a-z0-9]{26,64}$`)

// credentials authenticate the daemons and the API server to each other. The certificate is self-signed. An API server
// presents no client certificate unless its operator configures one, so it proves its identity with a token in the
// path of its requests. Otherwise any pod could request the edges of any namespace.
type credentials struct {
	pair        tls.Certificate
	certificate []byte // PEM
	token       string
}

func (c *credentials) path() string { return "/preview/" + c.token }

// readCredentials parses the data of the Secret.
func readCredentials(data map[string][]byte) (*credentials, error) {
	c := &credentials{certificate: data[corev1.TLSCertKey], token: string(data[tokenKey])}
	if !validToken.MatchString(c.token) {
		return nil, fmt.Errorf("%s: want 26 to 64 lowercase letters and digits", tokenKey)
	}
	var err error
	if c.pair, err = tls.X509KeyPair(c.certificate, data[corev1.TLSPrivateKeyKey]); err != nil {
		return nil, err
	}
	return c, nil
}

// usable reports whether the certificate is for host and needs no renewal.
func (c *credentials) usable(host string, now time.Time) bool {
	leaf := c.pair.Leaf
	return leaf.VerifyHostname(host) == nil && now.After(leaf.NotBefore) && leaf.NotAfter.Sub(now) > renewBefore
}

// generateCredentials returns new data for the Secret.
func generateCredentials(host string, now time.Time) (map[string][]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "bulkhead-webhook"},
		DNSNames:    []string{host},
		NotBefore:   now.Add(-clockSkew),
		NotAfter:    now.Add(validity),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return map[string][]byte{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		tokenKey:                []byte(strings.ToLower(rand.Text())),
	}, err
}
