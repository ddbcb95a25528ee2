package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// The files here describe running containers. Like the copies of their records, they are not in a backup, so a restore
// cannot take them back in time.

func (c WorkloadCopies) incompleteMark(cookie uint64) string {
	return filepath.Join(string(c), strconv.FormatUint(cookie, 10)+".incomplete")
}

// SetIncomplete records whether the daemon is creating or deleting the tables of a namespace. If it is killed meanwhile,
// the next daemon must not report them as removed by another program. An error can only cause that report.
func (c WorkloadCopies) SetIncomplete(cookie uint64, incomplete bool) {
	if !incomplete {
		_ = os.Remove(c.incompleteMark(cookie))
	} else if os.MkdirAll(string(c), 0o700) == nil {
		_ = os.WriteFile(c.incompleteMark(cookie), nil, 0o600)
	}
}

// Incomplete returns the value of the last SetIncomplete.
func (c WorkloadCopies) Incomplete(cookie uint64) bool {
	_, err := os.Stat(c.incompleteMark(cookie))
	return err == nil
}

func (c WorkloadCopies) namesFile() string { return filepath.Join(string(c), "names") }

// PutNames leaves the DNS names of the workloads to the next daemon, by container ID.
func (c WorkloadCopies) PutNames(byID map[string]StoredNames) error {
	raw, err := json.Marshal(byID)
	if err != nil || len(byID) == 0 {
		return err
	}
	return c.write(c.namesFile(), raw)
}

// TakeNames returns and removes the argument of PutNames.
func (c WorkloadCopies) TakeNames() (byID map[string]StoredNames, err error) {
	raw, err := os.ReadFile(c.namesFile())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = errors.Join(json.Unmarshal(raw, &byID), os.Remove(c.namesFile()))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.namesFile(), err)
	}
	return byID, nil
}
