package api

// ServiceMode is a service's mode.
type ServiceMode struct {
	Service   string   `json:"service"` // "namespace/name", "*" for all and the default
	Mode      string   `json:"mode"`
	Isolated  []string `json:"isolated,omitempty"`
	Workloads int      `json:"workloads,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
	Token     string   `json:"token,omitempty"` // in a request; see ApplyRequest.Token

	Stage string `json:"stage,omitempty"` // on its way to enforcement: learning, alert, shadow or enforced; open if its restrictions have a gap after the last stage

	Application string `json:"application,omitempty"` // "namespace/name" from the application label, if that name also selects the service
	Project     string `json:"project,omitempty"`     // its Compose project, Swarm stack or Nomad job
	DisplayName string `json:"displayName,omitempty"` // see Service.DisplayName
	Life        string `json:"life,omitempty"`        // see Service.Life
	ByCommand   bool   `json:"byCommand,omitempty"`   // the nodes store the mode, so it overrides Kubernetes and the configuration

	ModeOrigin

	Protection  Protection `json:"protection,omitzero"`   // absent if no workload runs
	Unconfirmed int        `json:"unconfirmed,omitempty"` // workloads that are unconfirmed or have no rules

	Restrictions *Restrictions `json:"restrictions,omitempty"` // absent on the host network, and if it has never run

	Nodes []NodeForce `json:"nodes,omitempty"` // in the output of bulkhead mode --all learn: whether it is active on the other nodes
}
