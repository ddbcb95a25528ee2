package api

import (
	"context"
	"net/url"
)

// PathServices is for the directory of services. GET returns a list of [Service]. With the parameter namespace, the list
// has only the services of that namespace, those of projects, and those whose network another container uses.
// If the parameter is "namespace/name" instead, the list has only the names of that service, or is empty if it never ran.
const PathServices = "/v1/services"

// Service describes a service and all of its names.
type Service struct {
	Name        string `json:"name"`                  // "namespace/name", as in all other responses
	DisplayName string `json:"displayName,omitempty"` // "project/name", if text for people uses that instead
	Project     string `json:"project,omitempty"`     // its Compose project, Swarm stack or Nomad job
	Life        string `json:"life"`                  // running, between-runs, announced or gone

	OnlyNamed bool `json:"onlyNamed,omitempty"` // only a mode or a trial announces it
	Job       bool `json:"job,omitempty"`       // it runs from time to time
	Resolver  bool `json:"resolver,omitempty"`  // it is the DNS resolver of some workload

	HostNetwork bool `json:"hostNetwork,omitempty"` // it uses its node's network, so it counts as that node

	Application string   `json:"application,omitempty"` // see ServiceMode.Application
	Workloads   []string `json:"workloads,omitempty"`   // the names of its pods or containers
	Fronts      []string `json:"fronts,omitempty"`      // the names of the Kubernetes Services that select it
	OtherNames  []string `json:"otherNames,omitempty"`  // the names that other releases give to it
	Sharers     []string `json:"sharers,omitempty"`     // every name of the containers that use its network

	// These are set only between its runs, when no workload shows them.
	Labels         map[string]string `json:"labels,omitempty"` // that its workloads shared
	ServiceAccount string            `json:"serviceAccount,omitempty"`
}

// Services lists the known services, including those that are gone. If namespace is not empty, it limits the list as
// [PathServices] describes.
func (c *Client) Services(ctx context.Context, namespace string) ([]Service, error) {
	q := url.Values{}
	if namespace != "" {
		q.Set("namespace", namespace)
	}
	return get[[]Service](ctx, c, PathServices, q)
}

// DisplayNames has the names that text for people uses instead of those of the enclosing object. Each is omitted if it
// is the same.
type DisplayNames struct {
	Service string   `json:"service,omitempty"`
	Peer    string   `json:"peer,omitempty"`
	Except  []string `json:"except,omitempty"`
}
