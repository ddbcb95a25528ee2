package store

import (
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// AuditFile is the name of the audit log in stateDir.
const AuditFile = "audit.jsonl"

func putAudit(tx *bbolt.Tx, c *Change) error {
	if c.auditLine == nil {
		return nil
	}
	return tx.Bucket(bucketMeta).Put(keyAudit, c.auditLine)
}

// AuditFailure returns a warning if the audit log cannot be written.
func AuditFailure(s *Store) []string {
	s.auditing.Lock()
	defer s.auditing.Unlock()
	if err := s.audit.Failed(); err != nil {
		return []string{fmt.Sprintf("%v; lines wait in memory", err)}
	}
	return nil
}

// AuditEntries returns the newest entries of the audit log, oldest first.
func AuditEntries(s *Store, limit int) ([]api.AuditEntry, error) {
	s.auditing.Lock()
	defer s.auditing.Unlock()
	return s.audit.Entries(limit)
}

// VerifyAudit checks the hash chain of the audit log.
func VerifyAudit(s *Store) (api.AuditReport, error) {
	s.auditing.Lock()
	defer s.auditing.Unlock()
	return s.audit.Verify()
}
