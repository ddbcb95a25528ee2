package api

import (
	"context"
	"net/http"
	"time"
)

// PathQuarantines cuts workloads off. GET returns [Quarantines]. POST takes a [QuarantineRequest], waits for the nodes of
// its workloads, and returns a [QuarantineResult].
const PathQuarantines = "/v1/quarantines"

// Quarantine cuts off a service or one workload. Only the permitted calls of a workload's node still pass.
type Quarantine struct {
	Kind   string    `json:"kind"`            // service or workload
	Name   string    `json:"name"`            // namespace/name
	Source string    `json:"source"`          // command, namespace (an annotation) or response
	Alert  string    `json:"alert,omitempty"` // the alert whose acknowledgement ends it
	Since  time.Time `json:"since,omitzero"`  // zero for a response
	Until  time.Time `json:"until,omitzero"`  // zero if it lasts until it is lifted, and for a response

	Service   string                `json:"service,omitempty"` // of a single workload, when its quarantine was set
	Reason    string                `json:"reason,omitempty"`  // for a response: its alert and its end
	Workloads []QuarantinedWorkload `json:"workloads,omitempty"`
}

// The values of Quarantine.Kind.
const (
	QuarantineOfService  = "service" // includes its future workloads
	QuarantineOfWorkload = "workload"
)

// QuarantinedWorkload is a running workload that a quarantine or a request covers.
type QuarantinedWorkload struct {
	Name    string `json:"name"` // namespace/name
	Service string `json:"service"`
	Node    string `json:"node,omitempty"`
	Problem string `json:"problem,omitempty"` // why its node does not confirm that it is cut off or, after a lift, released
}

// Quarantines are those of all nodes.
type Quarantines struct {
	Quarantines []Quarantine  `json:"quarantines"`
	Missing     []MissingNode `json:"missing,omitempty"` // nodes whose responses are unknown
}

// QuarantineRequest sets or lifts quarantines. It names services and workloads, an alert, or a signed document.
type QuarantineRequest struct {
	Services  []string `json:"services,omitempty"`  // namespace/name
	Workloads []string `json:"workloads,omitempty"` // likewise
	Alert     string   `json:"alert,omitempty"`     // the running workloads of its client, until it is acknowledged
	Signed    string   `json:"signed,omitempty"`    // the output of "bulkhead policy sign --quarantine"; excludes For and Lift

	For  string `json:"for,omitempty"`  // a duration, such as "2h"; empty: until it is lifted
	Lift bool   `json:"lift,omitempty"` // for a service, this includes the quarantines of its single workloads, also of ended ones

	DryRun bool `json:"dryRun,omitempty"` // only report what the request covers
	Stored bool `json:"stored,omitempty"` // the caller has written the request to a Namespace, so only wait for it
}

// QuarantineResult is the effect of a request. It took effect unless a workload has a Problem.
type QuarantineResult struct {
	Quarantines []Quarantine          `json:"quarantines"`      // that the request sets or lifts, without their workloads
	Lifted      bool                  `json:"lifted,omitempty"` // the request lifts them
	Workloads   []QuarantinedWorkload `json:"workloads"`

	Clients  []string `json:"clients,omitempty"` // that were seen to call the services of the workloads, and lose them
	Spared   int      `json:"spared,omitempty"`  // the running workloads of those services that stay connected
	Warnings []string `json:"warnings,omitempty"`

	Fronts []QuarantinedFront `json:"fronts,omitempty"` // the Kubernetes Services that also have other backends
	Ended  []string           `json:"ended,omitempty"`  // the ended workloads whose quarantines the lift of a service includes

	NotFound []string `json:"notFound,omitempty"` // the names in Quarantines for which a lift finds nothing to end
}

// QuarantinedFront is a Kubernetes Service of which some ready backends are in quarantine, and others are not.
type QuarantinedFront struct {
	Name        string `json:"name"` // namespace/name
	Backends    int    `json:"backends"`
	Quarantined int    `json:"quarantined"`
	Problem     string `json:"problem,omitempty"` // why calls to it can fail instead of reaching another backend
	Detach      string `json:"detach,omitempty"`  // the command that takes the pods out of it, and leaves them in quarantine
}

// Quarantines lists the quarantines of all nodes.
func (c *Client) Quarantines(ctx context.Context) (Quarantines, error) {
	return get[Quarantines](ctx, c, PathQuarantines, nil)
}

// Quarantine sets or lifts quarantines.
func (c *Client) Quarantine(ctx context.Context, r QuarantineRequest) (QuarantineResult, error) {
	return send[QuarantineResult](ctx, c, http.MethodPost, PathQuarantines, r)
}
