package api

// WriteOrder is the order in which to write the objects of a change to the Kubernetes API, which has no transactions.
type WriteOrder struct {
	Writes []ObjectWrite `json:"writes"`         // of active policies and Namespaces; shadows can be written at any time
	Gaps   []string      `json:"gaps,omitempty"` // the verdicts that are wrong in between, because no safe order was found
}

// ObjectWrite creates, updates or deletes one object.
type ObjectWrite struct {
	Object  PolicyName `json:"object"`            // a policy, or an object of the kind Namespace
	Stage   int        `json:"stage"`             // all nodes must have the writes of earlier stages first
	Interim *Interim   `json:"interim,omitempty"` // if set, a later write replaces this version
}

// Interim describes an intermediate version of a policy. It can only combine versions that the change itself has.
type Interim struct {
	Sources  []PolicyVersion `json:"sources"`            // it has the rules of all, and the other fields of the first
	Isolates []string        `json:"isolates,omitempty"` // Ingress, Egress
}

// PolicyVersion names a policy after a change, or before it.
type PolicyVersion struct {
	Policy PolicyName `json:"policy"`
	Before bool       `json:"before,omitempty"`
}
