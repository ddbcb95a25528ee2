package api

// PolicyText is the YAML of one policy before and after an edit. An empty text means that the policy does not exist.
type PolicyText struct {
	PolicyName
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}
