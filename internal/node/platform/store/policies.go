package store

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Sources of policies. Any other source is the path of a file in policyDir.
const (
	SourceAPI        = state.SourceAPI        // the API of the daemon
	SourceKubernetes = state.SourceKubernetes // the Kubernetes API
)

// Policy is a policy applied through the API. Its key, not its text, determines whether it is a shadow.
type Policy struct {
	File    string    `json:"file"` // for messages
	Text    string    `json:"text"`
	Applied time.Time `json:"applied"`

	// In a cluster: the write to its replicated key, see package gossip.
	Time uint64 `json:"time,omitempty"`
	Node string `json:"node,omitempty"`
}

// Policies returns the policies of the API by key.
func (s *Store) Policies() (map[string]Policy, error) { return readMap[Policy](s.db, bucketPolicies) }

// Modes returns each service's own mode, and the default if one was ever set by the API. If this release does
// not know one of the stored modes, it reports that mode as enforce and also returns an error.
func (s *Store) Modes() (map[string]policy.Mode, *policy.Mode, error) {
	words, defaultWord, err := s.modeWords()
	parse := func(service, word string) policy.Mode {
		mode, parseErr := ParseMode(word)
		if parseErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", service, parseErr))
		}
		return mode
	}
	out := map[string]policy.Mode{}
	for service, word := range words {
		out[service] = parse(service, word)
	}
	if defaultWord == nil {
		return out, nil, err
	}
	defaultMode := parse(state.AllServices, *defaultWord)
	return out, &defaultMode, err
}

// modeWords returns the modes as they are stored.
func (s *Store) modeWords() (own map[string]string, defaultWord *string, err error) {
	own = map[string]string{}
	err = s.db.View(func(tx *bbolt.Tx) error {
		if raw := tx.Bucket(bucketMeta).Get(keyDefaultMode); raw != nil {
			word := string(raw)
			defaultWord = &word
		}
		return tx.Bucket(bucketModes).ForEach(func(k, v []byte) error {
			own[string(k)] = string(v)
			return nil
		})
	})
	return own, defaultWord, err
}

// ParseMode parses a stored mode. With an error it returns enforce, so that a mode of a later release opens nothing.
func ParseMode(word string) (policy.Mode, error) {
	mode, err := policy.ParseMode(word)
	if err != nil {
		return policy.Enforce, err
	}
	return mode, nil
}

// Switch is the emergency switch; the zero value is off. The stored modes are those in effect, so that earlier releases
// obey it too.
type Switch struct {
	Since   time.Time         `json:"since,omitzero"`
	Who     string            `json:"who,omitempty"`
	Covered map[string]string `json:"covered,omitempty"` // modes by service, or "*"
}
