package api

// OtherEngine is another program on a node that enforces the NetworkPolicies of the Kubernetes API. Bulkhead's modes and
// its emergency switch have no effect on it.
type OtherEngine struct {
	Name     string `json:"name"`
	Evidence string `json:"evidence"`           // by which it was recognized: "chain KUBE-POD-FW-ABC"
	Assumed  bool   `json:"assumed,omitempty"`  // it runs, but its configuration may turn enforcement off
	Disable  string `json:"disable,omitempty"`  // how to turn its enforcement off, if that is known
	Policies int    `json:"policies,omitempty"` // the number of NetworkPolicies in the Kubernetes API
}
