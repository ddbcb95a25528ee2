package servicename

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Project returns the Compose project, Swarm stack or Nomad job that labels name, or "".
func Project(l identity.Labels) string {
	return cmp.Or(
		l["com.docker.stack.namespace"],
		l["com.docker.compose.project"],
		l["io.podman.compose.project"],
		l["com.hashicorp.nomad.job_name"],
	)
}

// ProjectOf returns the project of a service, also if none of its workloads is running.
func ProjectOf(view *identity.View, s identity.Service) string {
	if r := view.Remembered(s); r != nil {
		return Project(r.Labels)
	}
	return ""
}

// In reports whether a service is in a namespace. A name that is not a namespace in use selects a project.
func In(view *identity.View, name string, s identity.Service) bool {
	if s.Namespace == name {
		return true
	}
	return ProjectOf(view, s) == name && len(view.In(name)) == 0
}
