package api

import "context"

// PathRoutes lists the Ingresses and Gateway API routes of a Kubernetes cluster. GET returns [Routes].
const PathRoutes = "/v1/routes"

// Routes are the calls that Ingresses and Gateway API routes declare.
type Routes struct {
	Routes      []Route           `json:"routes"`
	Controllers map[string]string `json:"controllers,omitempty"` // the service or CIDR blocks that serve each IngressClass and Gateway, if known
	Notes       []string          `json:"notes,omitempty"`       // why routes may be missing
}

// Route is an Ingress or a Gateway API route under one parent.
type Route struct {
	Kind       string         `json:"kind"`
	Namespace  string         `json:"namespace"`
	Name       string         `json:"name"`
	Parent     string         `json:"parent"`               // such as "IngressClass nginx" or "Gateway edge/public"
	Controller string         `json:"controller,omitempty"` // the service or CIDR block that serves it; empty if that is not known
	Note       string         `json:"note,omitempty"`       // how to make the controller known
	Backends   []RouteBackend `json:"backends"`
}

// RouteBackend is a port of a service to which a route leads.
type RouteBackend struct {
	Server   string `json:"server"` // the service, or the Kubernetes Service while that has no pods
	Protocol string `json:"protocol"`
	Port     uint16 `json:"port"`               // of the pods; 0 if it is not known yet
	Denied   bool   `json:"denied,omitempty"`   // policy denies the controller's calls, in any mode
	Refused  bool   `json:"refused,omitempty"`  // a review decided that they should be denied
	Obstacle string `json:"obstacle,omitempty"` // why there are no rules for a denied backend

	Rules []RouteRule `json:"rules,omitempty"` // that allow a denied backend
}

// RouteRule is a rule to add to a policy, which may not exist yet.
type RouteRule struct {
	PolicyName
	Direction string `json:"direction"` // "ingress" or "egress"
	YAML      string `json:"yaml"`      // the policy with only this rule
}

// Routes reads the current routes from the Kubernetes API, and evaluates the calls that they declare.
func (c *Client) Routes(ctx context.Context) (Routes, error) {
	return get[Routes](ctx, c, PathRoutes, nil)
}
