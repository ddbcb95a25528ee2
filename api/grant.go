package api

// Grant proposes additional source addresses for a service that was seen using them.
type Grant struct {
	Service  string   `json:"service"`
	Alert    string   `json:"alert"`              // ID of the alert that recorded the frames
	Subjects []string `json:"subjects,omitempty"` // arguments that limit "alerts allow" to these frames
	Sources  []string `json:"sources,omitempty"`  // addresses of hosts whose packets it forwards, or "world"
	Shared   []string `json:"shared,omitempty"`   // addresses that it uses as its own
	Policy   string   `json:"policy,omitempty"`   // name of the ClusterNetworkPolicy that grants them
	YAML     string   `json:"yaml,omitempty"`     // that policy
	Notes    []string `json:"notes,omitempty"`    // recorded frames that the policy does not cover
}
