package downtime

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// A quarantine outlasts the emergency switch: its running containers keep their rules, and others wait for the daemon.
// The daemon lists the quarantines beside its socket for the plugin, and in its state directory for the next boot.

// quarantinesFile is the name of the list in the state directory.
const quarantinesFile = "quarantines.json"

// Quarantine describes a quarantine for the plugin.
type Quarantine struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name,omitempty"` // empty if it covers only Containers
	IsService bool      `json:"isService,omitempty"`
	Until     time.Time `json:"until,omitzero"` // zero if it lasts until a daemon ends it

	Containers []string `json:"containers,omitempty"` // the IDs and names of the local ones that it has covered

	// The plugin needs these facts of the daemon to name the service of a new container as the daemon would.
	HostNamespace string   `json:"hostNamespace,omitempty"` // of the containers whose runtime has no namespaces
	LabelOrder    []string `json:"labelOrder,omitempty"`
	Project       string   `json:"project,omitempty"`   // of the service; another project may derive the same name
	FromImage     bool     `json:"fromImage,omitempty"` // the service has kept a name from the labels of its image
}

// Quarantines are those that the last daemon knew.
type Quarantines []Quarantine

// Has reports whether the container with an ID was in quarantine.
func (list Quarantines) Has(id string) bool { return list.Cover(api.CNIRequest{ContainerID: id}) }

// Cover reports whether the container of a request is in quarantine.
func (list Quarantines) Cover(req api.CNIRequest) bool {
	s := startOf(req)
	return slices.ContainsFunc(list, func(q Quarantine) bool { return q.covers(s) })
}

func (q Quarantine) covers(s start) bool {
	namespace := cmp.Or(s.namespace, q.HostNamespace, q.Namespace)
	switch {
	case !q.Until.IsZero() && time.Now().After(q.Until):
		return false
	case slices.Contains(q.Containers, s.id):
		return true
	case s.Name == "" || q.Name == "" || namespace != q.Namespace:
		return false
	case !q.IsService:
		return s.Name == q.Name
	}

	// The daemon may know the labels or the owner of a container whose request lacks them. Its name has to stand for those.
	if !s.complete && (slices.Contains(q.Containers, s.Name) || naming.Service(s.Name, naming.Owner{}, nil, nil) == q.Name) {
		return true
	}

	hasImageName := false
	if q.FromImage || slices.Contains(q.Containers, s.Name) { // such a container may return with its earlier image
		trusting := s.Container
		trusting.Inherited = []string{}
		hasImageName = q.isServiceOf(trusting)
	}
	return hasImageName || q.isServiceOf(s.Container)
}

// isServiceOf reports whether a container belongs to the quarantined service.
func (q Quarantine) isServiceOf(c naming.Container) bool {
	labels := c.Identify(q.LabelOrder)
	plain := naming.Service(c.Name, naming.Owner{}, labels, q.LabelOrder)
	project := naming.Project(labels)
	if project == "" {
		// If a project has the name, the container gets another one.
		apart := naming.Service(c.Name, naming.Owner{}, naming.Standalone(plain, labels, q.LabelOrder), q.LabelOrder)
		return apart == q.Name || plain == q.Name && q.Project == ""
	}

	// Of two projects that derive the same name, the later one has a qualified name.
	labels[naming.QualifiedLabel] = "true"
	qualified := naming.Service(c.Name, naming.Owner{}, labels, q.LabelOrder)
	return qualified == q.Name || plain == q.Name && project == cmp.Or(q.Project, project)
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
