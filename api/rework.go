package api

// Rework is an intent about the rules of policies, as "bulkhead protect" states it. Its parts are made together, in the
// order of the fields, or not at all. A service gains only what an added rule states, and a generated rule that no
// decision backs is withheld if it would open a call that the active policies deny.
//
// A permission is one peer and one port of an Allow rule. It is named by its content, in the words of the annotation
// bulkhead.dev/reasons: "ingress TCP/5432 pods app=web".
type Rework struct {
	Remove  []Removal    `json:"remove,omitempty"`
	Delete  []PolicyName `json:"delete,omitempty"`
	Promote []Promotion  `json:"promote,omitempty"`
	Create  []string     `json:"create,omitempty"` // generated policies as YAML; each gets another name if its own is taken
	Add     []Addition   `json:"add,omitempty"`
	Record  []Answer     `json:"record,omitempty"`
	Tidy    []PolicyName `json:"tidy,omitempty"` // to delete if they have become pointless, or a new policy has their rules
}

// Removal takes permissions out of a policy.
type Removal struct {
	PolicyName
	Permissions []string `json:"permissions"`
	Service     string   `json:"service,omitempty"` // if set, the other pods that the policy selects keep them
}

// Promotion gives a policy, which need not exist, the rules of its shadow. It does not delete the shadow.
type Promotion struct {
	PolicyName
	Generated []string `json:"generated,omitempty"` // the permissions of the shadow that no user wrote
}

// Addition gives a service some permissions of the policy that was generated for it.
type Addition struct {
	Service     string   `json:"service"`
	YAML        string   `json:"yaml"`
	Permissions []string `json:"permissions,omitempty"`
	Isolate     []string `json:"isolate,omitempty"` // the directions that a policy of its own must isolate afterwards
}

// Answer is a choice for a question about a service.
type Answer struct {
	Service  string     `json:"service"`
	Question string     `json:"question"`
	Choice   string     `json:"choice"`
	Policy   PolicyName `json:"policy,omitzero"` // the preferred policy to record it
}

// Reworked is the result of one [Rework].
type Reworked struct {
	Policies []PolicyName       `json:"policies,omitempty"` // those of Patch.Edits that belong to it
	Added    []string           `json:"added,omitempty"`    // descriptions of the permissions that its additions wrote
	Withheld []PermissionChange `json:"withheld,omitempty"` // the gains for which generated permissions were left out
	Obstacle string             `json:"obstacle,omitempty"` // why it made no edit
	Stranded []StrandedCall     `json:"stranded,omitempty"` // the calls for which its narrowed NetworkPolicies can have no rule
}
