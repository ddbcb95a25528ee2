package backend

import "strings"

// This file parses the text of daemons up to v0.4.0, which lack the typed fields.

// legacyModeServices returns the services in lines such as "shop/cart: learn → enforce".
func legacyModeServices(lines []string) (services []string) {
	for _, line := range lines {
		subject, _, _ := strings.Cut(line, ": ")
		if strings.Contains(subject, "/") && !strings.Contains(subject, " ") {
			services = append(services, subject)
		}
	}
	return services
}
