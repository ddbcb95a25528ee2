package httpserve

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// renewWithin is how long before its expiry a certificate causes a warning, or a tenth of its lifetime if that is
// less.
const renewWithin = 7 * 24 * time.Hour

// CertificateWarnings returns warnings for configured certificates that have expired or expire soon.
func (sv *Server) CertificateWarnings() (out []string) {
	if sv.cfg.UI != nil {
		if _, err := loadKeyPair(sv.cfg.UI); err != nil {
			out = append(out, fmt.Sprintf("ui.tls: the certificate in %s cannot be used: %v; "+
				"the previous one is used until bulkheadd is restarted", sv.cfg.UI.TLS, err))
		}
	}
	now := sv.now()
	for _, file := range sv.certificateFiles() {
		if warning := expiryWarning(file, now); warning != "" {
			out = append(out, warning)
		}
	}
	return out
}

// certificateFiles lists the certificates of the service map and the sinks.
func (sv *Server) certificateFiles() (files []string) {
	if sv.cfg.UI != nil {
		files = append(files, filepath.Join(sv.cfg.UI.TLS, "tls.crt"), filepath.Join(sv.cfg.UI.TLS, "ca.crt"))
	}
	for _, s := range sv.cfg.Sinks {
		if s.CertFile != "" && !slices.Contains(files, s.CertFile) {
			files = append(files, s.CertFile)
		}
	}
	return files
}

// expiryWarning returns a warning if the first certificate in a file has expired or expires soon.
func expiryWarning(file string, now time.Time) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return "" // the component that uses the certificate reports the error
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return ""
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	expiry := c.NotAfter.Local().Format("Jan _2 15:04 MST")
	lifetime := c.NotAfter.Sub(c.NotBefore)
	switch remaining := c.NotAfter.Sub(now); {
	case remaining <= 0:
		return fmt.Sprintf("certificate %s expired %s, connections with it are refused; renew it, no restart is needed", file, expiry)
	case remaining < min(renewWithin, lifetime/10):
		return fmt.Sprintf("certificate %s expires %s; renew it, no restart is needed", file, expiry)
	}
	return ""
}
