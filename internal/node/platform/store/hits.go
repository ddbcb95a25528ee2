package store

import (
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// bucketHits holds the rule counters: PolicyRef.StoreKey → PolicyHits.
var bucketHits = []byte("hits")

// PutHits writes the counters of policies, and deletes the entries of those that have none.
func (s *Store) PutHits(byPolicy map[policy.Key]*PolicyHits) error {
	if len(byPolicy) == 0 {
		return nil
	}
	records := map[string]*PolicyHits{}
	for key, p := range byPolicy {
		records[PolicyRef{Key: key}.StoreKey()] = p
	}
	return s.update("hits", func(tx *bbolt.Tx) error { return putEach(tx, bucketHits, records) })
}

// Hits returns the counters that PutHits stored.
func (s *Store) Hits() (map[policy.Key]PolicyHits, error) {
	out := map[policy.Key]PolicyHits{}
	err := each(s.db, bucketHits, decodeJSON[PolicyHits], func(name string, p PolicyHits) {
		if ref, err := ParsePolicyRef(name); err == nil {
			out[ref.Key] = p
		}
	})
	return out, err
}

// PolicyHits are the counts of one text of a policy.
type PolicyHits struct {
	Text  string    `json:"text"` // hex of the text's SHA-256
	Since time.Time `json:"since"`
	Rules []RuleHit `json:"rules,omitempty"` // only the rules that matched a connection
	Rest  Hit       `json:"rest"`            // connections that the policy denies by isolation, without a rule

	// Unobserved is how long no daemon has counted after Since. The latest such time ended at Resumed.
	Unobserved time.Duration `json:"unobserved,omitempty"`
	Resumed    time.Time     `json:"resumed,omitzero"`
}

// RuleHit is the counts of the rule with a direction and an index.
type RuleHit struct {
	Ingress bool `json:"ingress,omitempty"`
	Index   int  `json:"index"`
	Hit
}

// Hit counts the connections that one rule decided.
type Hit struct {
	Allowed   uint64    `json:"allowed,omitempty"`
	Denied    uint64    `json:"denied,omitempty"`
	WouldDeny uint64    `json:"wouldDeny,omitempty"` // in mode learn and alert: let through
	Last      time.Time `json:"last,omitzero"`
}
