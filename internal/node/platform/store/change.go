package store

import (
	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Change is one atomic update of policies, modes and their policy history.
type Change struct {
	Put         map[string]Policy // by PolicyRef.StoreKey
	Delete      []string
	Modes       map[string]*policy.Mode // the own mode of each service; nil removes it
	DefaultMode **policy.Mode           // the mode of services without their own; nil leaves it unchanged, and a pointer to nil removes it
	Switch      *Switch                 // the emergency switch after a change of modes; nil leaves it unchanged
	Files       map[string][]byte       // the files of the policy directory (see PutFiles); nil leaves them unchanged

	Generation *Generation       // the entry for the policy history, or nil
	Texts      map[Hash]string   // the policy texts that Generation refers to
	Settled    map[uint64]string // the new states of earlier generations, by number
	Pending    **Pending         // the change that awaits confirmation; nil leaves it unchanged, and a pointer to nil removes it
	Evidence   map[string]*Evidence
	Said       []gossip.Record // the writes to publish to the cluster; see Said
	Audit      *api.AuditEntry // nil if the change has no author
	auditLine  []byte
}

// changesRules reports whether a change affects the policies of the API or the modes.
func (c *Change) changesRules() bool {
	entries := len(c.Put) + len(c.Delete) + len(c.Modes)
	return entries > 0 || c.DefaultMode != nil || c.Switch != nil
}

func (c *Change) empty() bool {
	if c.changesRules() || c.Files != nil {
		return false
	}
	if c.Generation != nil || c.Pending != nil || c.Audit != nil {
		return false
	}
	return len(c.Settled)+len(c.Evidence)+len(c.Said) == 0
}

// Commit writes a change in one transaction, and then to the audit log.
func (s *Store) Commit(c Change) error {
	if c.Audit == nil {
		return s.commit(&c)
	}
	s.auditing.Lock()
	defer s.auditing.Unlock()
	c.auditLine = s.audit.Next(*c.Audit)
	err := s.commit(&c)
	if err == nil {
		s.audit.Add(c.auditLine)
	}
	return err
}

func (s *Store) commit(c *Change) error {
	if c.empty() {
		return nil
	}
	steps := []func(*bbolt.Tx, *Change) error{putPolicies, putModes, putPending, putGeneration, putEvidence, putWrites, putAudit}
	err := s.update("policies", func(tx *bbolt.Tx) error {
		if c.changesRules() { // the user has set rules again, so they do not count as lost
			if err := tx.Bucket(bucketMeta).Delete(keyLost); err != nil {
				return err
			}
		}
		for _, step := range steps {
			if err := step(tx, c); err != nil {
				return err
			}
		}
		if c.Files != nil {
			return putFiles(tx, FolderPolicies, c.Files)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if c.changesRules() || c.Generation != nil {
		_ = s.writeCopy() // the change is stored; a missing copy is written with the next change or at the next start
	}
	return nil
}

func putPolicies(tx *bbolt.Tx, c *Change) error {
	records := map[string]*Policy{}
	for _, key := range c.Delete {
		records[key] = nil
	}
	for key, p := range c.Put {
		records[key] = &p
	}
	return putEach(tx, bucketPolicies, records)
}

func putModes(tx *bbolt.Tx, c *Change) error {
	b := tx.Bucket(bucketModes)
	for service, mode := range c.Modes {
		if err := putMode(b, []byte(service), mode); err != nil {
			return err
		}
	}
	if c.Switch != nil {
		if err := putJSON(tx.Bucket(bucketMeta), string(EmergencySwitch), c.Switch); err != nil {
			return err
		}
	}
	if c.DefaultMode == nil {
		return nil
	}
	return putMode(tx.Bucket(bucketMeta), keyDefaultMode, *c.DefaultMode)
}

func putMode(b *bbolt.Bucket, key []byte, mode *policy.Mode) error {
	if mode == nil {
		return b.Delete(key)
	}
	return b.Put(key, []byte(mode.String()))
}

func putPending(tx *bbolt.Tx, c *Change) error {
	meta := tx.Bucket(bucketMeta)
	switch {
	case c.Pending == nil:
		return nil
	case *c.Pending == nil:
		return meta.Delete(keyPending)
	}
	return putJSON(meta, string(keyPending), *c.Pending)
}

// putEvidence writes the evidence of shadows. A nil value deletes it.
func putEvidence(tx *bbolt.Tx, c *Change) error { return putEach(tx, bucketEvidence, c.Evidence) }
