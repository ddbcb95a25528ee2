package identity

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Program identifies one component of one installation of an application. The blue, green and
// canary releases of a component are different services, but have the same Program.
type Program struct {
	application Service
	qualifiers  string // the labels that name the installation and the component, each as "key=value,"
}

// Program returns the program that the service runs.
func (r *Remembered) Program() Program {
	p := Program{application: r.Application()}
	for _, key := range slices.Concat(naming.InstallationLabels, naming.PartLabels) {
		value := r.Labels[key]
		namesService := value == r.Name && !slices.Contains(naming.PartLabels, key)
		if value != "" && !namesService && !trackLabel(key, value) {
			p.qualifiers += key + "=" + value + ","
		}
	}
	return p
}
