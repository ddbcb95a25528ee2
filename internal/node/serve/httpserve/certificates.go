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
	var files []string
	if sv.cfg.UI != nil {
		files = append(files, filepath.Join(sv.cfg.UI.TLS, "tls.crt"), filepath.Join(sv.cfg.UI.TLS, "ca.crt"))
	}
	for _, s := range sv.cfg.Sinks {
		if s.CertFile != "" && !slices.Contains(files, s.CertFile) {
			files = append(files, s.CertFile)
		}
	}
	if sv.cfg.UI != nil {
		if _, err := loadKeyPair(sv.cfg.UI); err != nil {
			out = append(out, fmt.Sprintf("ui.tls: the certificate in %s cannot be used: %v; the previous one is used until bulkheadd is restarted", sv.cfg.UI.TLS, err))
		}
	}
	now := sv.now()
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the component that uses the certificate reports the error
		}
		block, _ := pem.Decode(text)
		if block == nil {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue
		}
		at := c.NotAfter.Local().Format("Jan _2 15:04 MST")
		switch left := c.NotAfter.Sub(now); {
		case left <= 0:
			out = append(out, fmt.Sprintf("certificate %s expired %s, connections with it are refused; renew it, no restart is needed", file, at))
		case left < min(renewWithin, c.NotAfter.Sub(c.NotBefore)/10):
			out = append(out, fmt.Sprintf("certificate %s expires %s; renew it, no restart is needed", file, at))
		}
	}
	return out
}
