package downtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// A quarantine outlasts the emergency switch: its running containers keep their rules, and others wait for the daemon.
// The daemon lists the quarantines beside its socket for the plugin, and in its state directory for the next boot.

// quarantinesFile is the name of the list in the state directory.
const quarantinesFile = "quarantines.json"

// Quarantine describes a quarantine by what the plugin knows of a container: its ID and its name.
type Quarantine struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name,omitempty"` // empty if it covers only Containers
	IsService bool      `json:"isService,omitempty"`
	Until     time.Time `json:"until,omitzero"` // zero if it lasts until a daemon ends it

	Containers []string `json:"containers,omitempty"` // the IDs and names of the local ones that it has covered
}

// Quarantines are those that the last daemon knew.
type Quarantines []Quarantine

// replicaSuffix matches what Kubernetes and Compose append to the name of a service: a number, or random characters after
// an optional hash or time.
//
// Source: alphanums in k8s.io/apimachinery/pkg/util/rand.
const replicaSuffix = `^(-[0-9]+|(-[0-9bcdfghjklmnpqrstvwxz]{6,10})?-[2456789bcdfghjklmnpqrstvwxz]{5})?$`

// Cover reports whether a container is in quarantine. name is NAMESPACE/NAME, or only NAME if its runtime has no
// namespaces. It may be empty.
func (list Quarantines) Cover(id, name string) bool {
	namespace, short, qualified := strings.Cut(name, "/")
	if !qualified {
		short = name
	}
	return slices.ContainsFunc(list, func(q Quarantine) bool {
		switch {
		case !q.Until.IsZero() && time.Now().After(q.Until):
			return false
		case slices.Contains(q.Containers, id):
			return true
		case short == "" || q.Name == "" || qualified && namespace != q.Namespace:
			return false
		case short == q.Name || slices.Contains(q.Containers, short):
			return true
		}
		suffix, isPrefix := strings.CutPrefix(short, q.Name)
		return q.IsService && isPrefix && regexp.MustCompile(replicaSuffix).MatchString(suffix)
	})
}

// QuarantineRefusal explains why a container does not start.
func QuarantineRefusal(name string) error {
	return fmt.Errorf("%s is in quarantine, so it starts only while bulkheadd runs, also under the emergency switch", name)
}

// Quarantines returns the list of this boot.
func (f Files) Quarantines() (list Quarantines) {
	if !f.readCurrent(quarantinesSuffix, &list) {
		return nil
	}
	return list
}

// PutQuarantines replaces both lists. It does not wait for the disk, because a quarantine is urgent.
func (f Files) PutQuarantines(stateDir string, list Quarantines) error {
	stored := filepath.Join(stateDir, quarantinesFile)
	if len(list) == 0 {
		return errors.Join(remove(f.path(quarantinesSuffix)), remove(stored))
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return errors.Join(f.write(f.path(quarantinesSuffix), list), atomicfile.Options{NoSync: true}.Write(stored, text, 0o600))
}

// RestoreQuarantines makes the list of an earlier boot count, unless a daemon has run in this one.
func (f Files) RestoreQuarantines(stateDir string) error {
	if _, hasRun := read(f.path(settingsSuffix), new(Settings)); hasRun || stateDir == "" {
		return nil
	}
	var list Quarantines
	text, _ := os.ReadFile(filepath.Join(stateDir, quarantinesFile)) // it exists only during a quarantine
	if len(text) == 0 {
		return nil
	}
	if err := json.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(stateDir, quarantinesFile), err)
	}
	return f.write(f.path(quarantinesSuffix), list)
}
