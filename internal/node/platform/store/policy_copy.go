package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// rulesCopy is a checksummed copy of the API policies and the modes, written next to the store after each change.
// Without it, a restart with a damaged store would open closed workloads.
type rulesCopy struct {
	Generation  uint64            `json:"generation"` // the newest that it has
	Policies    map[string]Policy `json:"policies,omitempty"`
	Modes       map[string]string `json:"modes"`
	DefaultMode *string           `json:"defaultMode"`
	Switch      *Switch           `json:"switch,omitempty"`
}

// CopyFile is the name of the copy in stateDir.
const CopyFile = "policies.copy"

// keyLost marks a store that replaced a damaged one without a copy, until policies or modes are set again.
var keyLost = []byte("lost")

// rules reads the policies and modes from the store.
func (s *Store) rules() (rulesCopy, error) {
	c, err := s.rulesWithoutPolicies()
	if err == nil {
		c.Policies, err = s.Policies()
	}
	return c, err
}

func (s *Store) rulesWithoutPolicies() (c rulesCopy, err error) {
	c.Modes, c.DefaultMode, err = s.modeWords()
	if err == nil {
		err = ReadValue(s, EmergencySwitch, &c.Switch)
	}
	if err == nil {
		c.Generation, _, err = s.LastGeneration()
	}
	return c, err
}

// appendRules appends the result of rules as JSON. The policies may have megabytes, so their records are not decoded.
func (s *Store) appendRules(text []byte) ([]byte, error) {
	c, err := s.rulesWithoutPolicies()
	if err != nil {
		return nil, err
	}
	head, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	text = fmt.Appendf(text, `%s,"policies":{`, bytes.TrimSuffix(head, []byte("}")))
	err = s.db.View(func(tx *bbolt.Tx) error {
		separator := ""
		return scan(tx.Bucket(bucketPolicies), func(key, record []byte) error {
			name, err := json.Marshal(string(key))
			text = fmt.Appendf(text, "%s%s:", separator, name)
			text = append(text, record...)
			separator = ","
			return err
		})
	})
	return append(text, "}}"...), err
}

// writeCopy brings the copy up to date.
func (s *Store) writeCopy() error {
	s.copying.Lock()
	defer s.copying.Unlock()
	file := filepath.Join(filepath.Dir(s.db.Path()), CopyFile)
	const checksumLine = 2*sha256.Size + len("\n")
	text, err := s.appendRules(make([]byte, checksumLine))
	if err == nil {
		copy(text, fmt.Sprintf("%x\n", sha256.Sum256(text[checksumLine:])))
		err = atomicfile.Write(file, text, 0o600)
	}
	if err != nil { // remove the outdated copy
		return errors.Join(fmt.Errorf("copy of policies and modes: %w", err), os.Remove(file))
	}
	return nil
}

// readCopy reads the copy. It returns nil if there is no intact one.
func readCopy(dir string) (*rulesCopy, error) {
	file := filepath.Join(dir, CopyFile)
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	line, text, _ := bytes.Cut(raw, []byte("\n"))
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != string(line) {
		return nil, fmt.Errorf("%s: %w: checksum mismatch", file, ErrDamaged)
	}
	var c rulesCopy
	if err := json.Unmarshal(text, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &c, nil
}

// restoreRules replaces the policies and modes in the store with those of the copy.
func (s *Store) restoreRules(c *rulesCopy, now time.Time) error {
	before, _, err := s.LastGeneration()
	if err != nil {
		return err
	}
	err = s.update("policies from their copy", func(tx *bbolt.Tx) error {
		if err := recreate(tx, bucketPolicies, bucketModes); err != nil {
			return err
		}
		var errs []error // modes are copied as words, so that those of a later release stay
		for service, word := range c.Modes {
			errs = append(errs, tx.Bucket(bucketModes).Put([]byte(service), []byte(word)))
		}
		meta := tx.Bucket(bucketMeta)
		errs = append(errs, meta.Delete(keyDefaultMode))
		if c.DefaultMode != nil {
			errs = append(errs, meta.Put(keyDefaultMode, []byte(*c.DefaultMode)))
		}
		errs = append(errs, meta.Delete(keyLost))
		return errors.Join(errs...)
	})
	if err != nil {
		return err
	}
	generation := &Generation{
		Number:  max(before, c.Generation) + 1,
		Time:    now,
		Who:     DaemonAuthor,
		Cause:   causeDamage,
		Message: "the store could not be used; policies and modes come from their copy",
	}
	return s.Commit(Change{Put: c.Policies, Switch: c.Switch, Generation: generation})
}

// differs reports whether the store is older than the copy, has other rules for the same generation, or is
// unreadable.
func (c *rulesCopy) differs(s *Store) (bool, error) {
	have, err := s.rules()
	if err != nil {
		return true, err
	}
	if have.Generation != c.Generation {
		return have.Generation < c.Generation, nil
	}
	if c.Switch == nil { // earlier releases keep it in the store, but do not copy it
		have.Switch = nil
	}
	stored, storedErr := json.Marshal(have)
	copied, copiedErr := json.Marshal(c)
	return !bytes.Equal(stored, copied), errors.Join(storedErr, copiedErr)
}

// WriteSecret atomically replaces a file that only its owner can read.
func WriteSecret(file, text string) error { return atomicfile.Write(file, []byte(text), 0o600) }

// causeDamage is the cause of a generation that restores the copy.
const causeDamage = "damaged store"
