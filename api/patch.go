package api

import (
	"context"
	"net/http"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// PathPatch turns an intent into edits of policies. POST takes a [PatchRequest] and returns a [Patch]. It changes
// nothing; to apply the patch, send its edits in an [ApplyRequest].
const PathPatch = "/v1/patch"

// PatchRequest is an intent.
type PatchRequest struct {
	Deny bool `json:"deny,omitempty"` // deny Calls and Alert instead of allowing them

	Calls    []Call    `json:"calls,omitempty"`
	Alert    string    `json:"alert,omitempty"`    // the ID of an alert
	Subjects []string  `json:"subjects,omitempty"` // only these parts of the alert, such as "shop/db:TCP/5432"
	Until    time.Time `json:"until,omitzero"`     // when the permissions for Calls and Alert end

	// Separately only tries each of Calls, without the edits for the others. The patch has no edits, and lists Failing.
	Separately bool `json:"separately,omitempty"`
	// Ahead writes the rules for Calls also at the ends that no policy isolates yet. That is the default, unless
	// policies are signed, or the call passes already and was learned or is for a Folder.
	Ahead bool `json:"ahead,omitempty"`
	// Future takes an unknown service in Calls for one that will be deployed under that name.
	Future bool `json:"future,omitempty"`

	Accepted  []string     `json:"accepted,omitempty"`  // services that get rules for the connections that a review accepted, and for their upstreams
	Routes    []Connection `json:"routes,omitempty"`    // calls of routes, as [Routes] names them
	Revisions []Revision   `json:"revisions,omitempty"` // edits that must apply to one service only
	Reworks   []Rework     `json:"reworks,omitempty"`
	CloseNode []string     `json:"closeNode,omitempty"` // services that get allowNode: false, with rules for the calls of their nodes

	// Refused are services that lose their dormant rules for connections that were allowed and then refused in a review.
	// A rule is dormant while its end is open or has a wider rule, so no verdict changes.
	Refused []string `json:"refused,omitempty"`

	// Handover is a namespace, or "*" for all. It gets new NetworkPolicies for the learned calls that its present ones would
	// deny without Bulkhead.
	Handover string `json:"handover,omitempty"`

	// Folder has the files that the patch is for. Their policies replace the active ones, and only they are edited.
	Folder *Folder `json:"folder,omitempty"`
	// Kubernetes edits the objects of the Kubernetes API instead of the policies that the nodes store.
	Kubernetes bool `json:"kubernetes,omitempty"`
	// Fixed are policies that must not be edited, because another tool would revert that.
	Fixed []PolicyName `json:"fixed,omitempty"`
}

// Call names connections. An end is namespace/service, "world", "node", "dns", "kube-apiserver", a named network, an
// address or a CIDR. The server may also be a Kubernetes Service, a DNS name or a pattern of names.
type Call struct {
	Connection
	EndPort  uint16 `json:"endPort,omitempty"`  // the last port of a range
	PortName string `json:"portName,omitempty"` // the name of a container port, instead of Port
}

// Revision is an edit of a policy that is meant for one of the services that it selects.
type Revision struct {
	Service string `json:"service"`
	PolicyText
}

// Folder is a directory of policy files.
type Folder struct {
	Files     []File `json:"files,omitempty"`
	Namespace string `json:"namespace,omitempty"` // of the policies that name none
}

// Patch is the edits for an intent, with their effect.
type Patch struct {
	Edits  []PolicyText `json:"edits"`
	Effect Effect       `json:"effect"`

	Obstacles []string `json:"obstacles,omitempty"` // why the edits achieve only a part of the intent, or none of it
	Notes     []string `json:"notes,omitempty"`
	Pending   []string `json:"pending,omitempty"`  // those of Notes that say why a recorded decision does not decide its call yet
	Commands  []string `json:"commands,omitempty"` // that the obstacles and notes suggest

	// Advice states the purposes of those Commands that have no placeholder. Daemons up to v0.8.0 omit it.
	Advice []advice.Advice `json:"advice,omitempty"`

	Services []string     `json:"services,omitempty"` // at the ends of the calls
	Calls    []Connection `json:"calls,omitempty"`    // that the edits are for, with the first port of a range
	Edges    []Connection `json:"edges,omitempty"`    // the recorded or declared connections that the intent decides
	Subjects []string     `json:"subjects,omitempty"` // the parts of the alert that the patch covers
	Learn    []string     `json:"learn,omitempty"`    // the parts of the alert that need no rule, only a decision

	Failing []Connection `json:"failing,omitempty"` // for a request with Separately: those of its Calls that meet an obstacle

	Releases []QuarantinedWorkload `json:"releases,omitempty"` // whose quarantines end with the alert

	Reworked []Reworked `json:"reworked,omitempty"` // for each of the request's Reworks

	Stranded []StrandedCall `json:"stranded,omitempty"` // for the request's Handover

	NodeClosings []NodeClosing `json:"nodeClosings,omitempty"` // for each service of the request's CloseNode whose node is open
}

// StrandedCall is a learned call that policy allows, and that the NetworkPolicies alone would deny at one end.
type StrandedCall struct {
	Connection
	Service string `json:"service"` // at that end
	Rule    string `json:"rule"`    // that the edits have for it: exact, wider or none
}

// The values of [StrandedCall.Rule].
const (
	RuleExact = "exact"
	RuleWider = "wider" // it allows more than the active rules, or has addresses that may change
	RuleNone  = "none"  // a NetworkPolicy cannot express the call
)

// NodeClosing describes the edits that make the node an ordinary client of one service.
type NodeClosing struct {
	Service  string       `json:"service"`
	Obstacle string       `json:"obstacle,omitempty"` // why there are no edits
	Policies []PolicyName `json:"policies,omitempty"` // those of Patch.Edits that belong to it
	Shadow   string       `json:"shadow,omitempty"`   // a policy that tries the edits without blocking, as YAML

	Kept      []Connection `json:"kept,omitempty"`      // the observed calls that get a rule; the client is "node" or "node:*"
	Undecided []Connection `json:"undecided,omitempty"` // those that get none, because they began after learning

	Probes     []uint16 `json:"probes,omitempty"`     // the TCP ports that stay open for the kubelet
	OpenProbes string   `json:"openProbes,omitempty"` // why containers in the node's network can reach those too, if they can
}

// Effect is the difference in permissions that a change of policies makes, regardless of modes. It includes stopped
// services and future pods.
type Effect struct {
	Changes   []PermissionChange `json:"changes"`
	Truncated bool               `json:"truncated,omitempty"` // there are more changes

	Overridable bool `json:"overridable,omitempty"` // cluster-wide policies, which a team cannot read, may decide otherwise
}

// PermissionChange is the difference for one peer at one end. A connection passes if both of its ends permit it.
type PermissionChange struct {
	Service   string   `json:"service"`           // or a stand-in, such as "future pods of shop"
	Subject   string   `json:"subject,omitempty"` // the service, if Service names only some of its workloads
	Direction string   `json:"direction"`         // ingress or egress
	Peer      string   `json:"peer"`              // such as "shop/web", "every pod of shop" or "world"
	Except    []string `json:"except,omitempty"`  // parts of the peer that have an entry of their own, or do not change
	Gains     string   `json:"gains,omitempty"`   // such as "TCP/80, UDP/53" or "everything but TCP/22"
	Loses     string   `json:"loses,omitempty"`
	Temporary bool     `json:"temporary,omitempty"` // the difference ends when a rule expires

	OtherNodes bool `json:"otherNodes,omitempty"` // the peer is some or all nodes other than that of the workload

	// NotBlocked says why this end may let the lost calls pass anyway: because of its mode, its namespace or its node.
	NotBlocked string `json:"notBlocked,omitempty"`
	// DeniedByPeer says that the other end denies some or all of the gained calls, or that it may do so.
	DeniedByPeer string `json:"deniedByPeer,omitempty"`

	Display DisplayNames `json:"display,omitzero"`
}

// Patch returns the edits for an intent. It changes nothing.
func (c *Client) Patch(ctx context.Context, r PatchRequest) (Patch, error) {
	return send[Patch](ctx, c, http.MethodPost, PathPatch, r)
}
