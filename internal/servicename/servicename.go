// Package servicename resolves application names to services.
//
// A service is named after its owner, such as the Deployment reviews-v2. Earlier versions named it after its
// application label, such as app=reviews, and scripts and policy tests still use those names. An application name
// refers to all services with that label, unless a service has the name itself.
package servicename

import "github.com/bulkhead-firewall/bulkhead/identity"

// Alias returns the application name that also refers to s, or "" if there is none.
func Alias(view *identity.View, s identity.Service) string {
	r := view.Remembered(s)
	if r == nil {
		return ""
	}
	app := r.Application()
	if app.Name == "" || view.Remembered(app) != nil {
		return ""
	}
	return app.String()
}

// Matches reports whether name selects the given endpoint of a flow or edge. An empty name selects all endpoints.
func Matches(view *identity.View, name, endpoint string) bool {
	if name == "" || name == endpoint {
		return true
	}
	s, err := identity.ParseService(endpoint)
	return err == nil && Alias(view, s) == name
}

// Workloads returns the addressable workloads of the services whose [Alias] is name.
func Workloads(view *identity.View, name string) []*identity.Workload {
	app, err := identity.ParseService(name)
	if err != nil {
		return nil
	}
	var out []*identity.Workload
	for _, w := range view.In(app.Namespace) {
		if len(w.Addrs) > 0 && Alias(view, w.Service) == name {
			out = append(out, w)
		}
	}
	return out
}
