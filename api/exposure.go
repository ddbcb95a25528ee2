package api

import (
	"context"
	"net/http"
	"time"
)

// PathExposure compares what policies and modes permit with the observed traffic. POST takes an [ExposureRequest] and
// returns an [Exposure]. It changes nothing.
const PathExposure = "/v1/exposure"

// ExposureRequest selects the services of an exposure.
type ExposureRequest struct {
	Namespace string   `json:"namespace,omitempty"` // or a Compose project; empty: all
	Services  []string `json:"services,omitempty"`  // namespace/name; if set, Namespace is ignored
	Details   bool     `json:"details,omitempty"`   // list the permissions and the peers of each service
	Policies  bool     `json:"policies,omitempty"`  // list the parts of rules that could be narrowed or removed
	Idle      string   `json:"idle,omitempty"`      // with Policies: a duration after which a part counts as unused

	// Answers has the name of a choice for each question ID. They replace the answers that the active policies record.
	Answers map[string]string `json:"answers,omitempty"`
}

// Exposure is what can reach some services, and what they can reach.
type Exposure struct {
	Services []ServiceExposure `json:"services"` // the worst first
	Pairs    ServicePairs      `json:"pairs"`
	Policies []PolicyExcess    `json:"policies,omitempty"`

	Limits     []string `json:"limits,omitempty"`     // what Bulkhead cannot see or stop
	Incomplete []string `json:"incomplete,omitempty"` // why connections may be missing, so that a used permission seems excess
}

// ServicePairs counts the pairs of a client and another service as its server, of which at least one was selected.
type ServicePairs struct {
	All     int `json:"all"`
	Connect int `json:"connect"` // both ends let some port pass
	Never   int `json:"never"`   // they can connect, and were never seen to
}

// ServiceExposure is the exposure of one service.
type ServiceExposure struct {
	Service string      `json:"service"`
	Mode    string      `json:"mode"`
	Ingress EndExposure `json:"ingress"`
	Egress  EndExposure `json:"egress"`
	Excess  int         `json:"excess"`           // the number of its excess permissions
	Worst   *Permission `json:"worst,omitempty"`  // the widest of them
	Limits  []string    `json:"limits,omitempty"` // what Bulkhead cannot see or stop for this service

	Restrictions *Restrictions `json:"restrictions,omitempty"` // as in ServiceMode

	Lookups *LookupExposure `json:"lookups,omitempty"` // nil if it may look up every name

	// OpenToNode is set if its node may call every port, whatever its rules are.
	OpenToNode bool `json:"openToNode,omitempty"`
	// NodeClients are the services in the network of its nodes. Each has the permissions of the peer "node". It is set with Details.
	NodeClients []string `json:"nodeClients,omitempty"`

	Permissions []Permission `json:"permissions,omitempty"` // with Details
}

// HasOpenDirection reports whether no policy isolates the ingress of the service, or none its egress.
func (s ServiceExposure) HasOpenDirection() bool { return !s.Ingress.Isolated || !s.Egress.Isolated }

// LookupExposure describes restricted DNS lookups. A call to another name fails even if a rule allows its address.
type LookupExposure struct {
	Names []string `json:"names"` // the outside names and patterns that may be looked up
}

// EndExposure describes one direction of a service.
type EndExposure struct {
	Isolated bool     `json:"isolated"`        // its policies deny by default, whatever its mode is
	Open     bool     `json:"open"`            // its policies deny nothing
	Rules    []string `json:"rules,omitempty"` // that grant more than the implicit permissions
	Services int      `json:"services"`        // the other services with which a connection passes both ends
	Peers    []Reach  `json:"peers,omitempty"` // with Details: those services

	Outside bool `json:"outside,omitempty"` // it lets a connection with some outside host pass
}

// Reach is another service, with the ports that pass both ends under their modes.
type Reach struct {
	Service string `json:"service"`
	Ports   string `json:"ports"`
}

// The classes of a permission.
const (
	ClassExcess   = "excess"   // neither traffic nor a decision explains it
	ClassUsed     = "used"     // observed connections need it
	ClassDecided  = "decided"  // it was answered, accepted or inferred, or it expires
	ClassImplicit = "implicit" // it needs no rule: the workload's node, its probes, itself, and DNS
)

// Permission is what a service's own end lets pass for one peer. The other end may still deny it.
type Permission struct {
	Direction string   `json:"direction"`
	Peer      string   `json:"peer"`               // such as "shop/web", "every pod of shop", "world" or "anyone"
	Except    []string `json:"except,omitempty"`   // members of Peer that have only the permissions listed for them
	Ports     string   `json:"ports"`              // such as "TCP/80, UDP/53" or "everything but TCP/25"
	Class     string   `json:"class"`              // excess, used, decided or implicit
	Rule      string   `json:"rule,omitempty"`     // that grants it; empty if it passes without one
	Reason    string   `json:"reason,omitempty"`   // why it has its class, or why it needs no rule
	Held      bool     `json:"held,omitempty"`     // it is excess although it was used, because its calls await a decision
	Refused   bool     `json:"refused,omitempty"`  // it is excess whether or not it was used, because its calls were denied in review
	Workload  string   `json:"workload,omitempty"` // an example, if policies distinguish the service's workloads

	Display DisplayNames `json:"display,omitzero"`
}

// PolicyExcess lists the parts of a policy's Allow rules that could be narrowed or removed.
type PolicyExcess struct {
	PolicyName
	YAML  string       `json:"yaml"` // the version to which the parts refer
	Parts []ExcessPart `json:"parts"`
}

// ExcessPart is one peer and one port of a rule.
type ExcessPart struct {
	Direction string `json:"direction"`
	Rule      int    `json:"rule"`  // the index among the rules of that direction
	Part      int    `json:"part"`  // the index within the rule, by peer and then by port
	Parts     int    `json:"parts"` // the number of parts of the rule
	Text      string `json:"text"`  // "every pod → shop/db TCP/5432"

	Wide        bool         `json:"wide,omitempty"`        // it admits a class of peers, or more than its connections need
	Refused     []Connection `json:"refused,omitempty"`     // connections that it allows although a review refused them
	OnlyRefused bool         `json:"onlyRefused,omitempty"` // it allows nothing else
	UnusedSince *time.Time   `json:"unusedSince,omitempty"` // set if it was watched for Idle, and not needed
}

// Exposure returns what can reach the selected services, and what they can reach.
func (c *Client) Exposure(ctx context.Context, r ExposureRequest) (Exposure, error) {
	return send[Exposure](ctx, c, http.MethodPost, PathExposure, r)
}
