package install

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/cni"
)

// Record is the installer's state on a node. It is kept until the plugin is uninstalled.
type Record struct {
	Since         time.Time `json:"since,omitzero"`          // when the first installation succeeded
	FailurePolicy string    `json:"failurePolicy,omitempty"` // the latest one that was chosen, unless that is auto
	Auto          bool      `json:"auto,omitempty"`          // it is auto, which an earlier release must not copy into a list
	NoCopy        bool      `json:"noCopy,omitempty"`        // the latest value of --no-copy
	Error         string    `json:"error,omitempty"`         // why the watch cannot install; empty if it can
	Contested     string    `json:"contested,omitempty"`     // the list that the watch has left to another program; pods use NRI
}

// policyAuto is the failure policy that is open while nothing is enforced, and closed otherwise.
const policyAuto = "auto"

// Policy returns the failure policy that was last chosen. It is empty if an earlier release installed its default, closed.
func (r Record) Policy() string {
	if r.FailurePolicy == "" && r.Auto {
		return policyAuto
	}
	return r.FailurePolicy
}

// choose stores a failure policy, unless that is empty.
func (r *Record) choose(policy string) {
	switch policy {
	case "":
	case policyAuto:
		r.FailurePolicy, r.Auto = "", true
	default:
		r.FailurePolicy, r.Auto = policy, false
	}
}

// defaultPolicy returns the failure policy of runtimes for which neither a flag nor their configuration has one: the
// previous choice, or auto for a new installation. The first releases kept no record, so their files count too.
func (o Options) defaultPolicy(k kept) string {
	r := k.record()
	d := o.dockerd()
	installed := !r.Since.IsZero() || o.upgrade || len(k.lists()) > 0 || k.there(hookFile) || d != nil && d.Installed()
	if installed {
		return r.Policy()
	}
	return cmp.Or(r.Policy(), policyAuto)
}

// pluginConfig returns the settings of the hooks for Podman and Docker.
func (o Options) pluginConfig() (*cni.Config, error) {
	c := cni.DefaultConfig()
	c.Open = o.FailurePolicy == "open"
	if o.FailurePolicy == policyAuto {
		c.GraceDir = o.StateDir
	}
	return c, c.SetSocket(o.Socket)
}

// ReadRecord returns the installer's state, or the zero value if the installer never ran.
func ReadRecord(stateDir string) Record { return host{}.kept(stateDir).record() }

func (k kept) recordFile() string { return filepath.Join(k.dir, "record.json") }

func (k kept) record() (r Record) {
	text, err := k.read(k.recordFile())
	if err != nil {
		return Record{}
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return Record{}
	}
	return r
}

// update edits the record. The caller holds the installer's lock.
func (k kept) update(edit func(*Record)) error {
	r := k.record()
	before := r
	edit(&r)
	if r == before {
		return nil
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return k.write(k.recordFile(), text)
}

// recordSuccess stores the choices of a successful installation for later runs without flags.
func (o Options) recordSuccess(k kept) error {
	return k.update(func(r *Record) {
		r.Since = cmp.Or(r.Since, time.Now())
		r.choose(cmp.Or(o.FailurePolicy, o.fallback))
		r.NoCopy = o.noCopy
		r.Error = ""
		r.Contested = o.contest.yielded()
	})
}

// failurePolicyOf returns the failure policy for a network when no flag sets one. In order of preference, it uses the
// plugin's element in the current list, its element in the list that was last installed, or fallback.
func (k kept) failurePolicyOf(n network, fallback string) string {
	if n.list.ours() >= 0 {
		return n.list.failurePolicy()
	}
	if last, err := k.readList(k.installed(n.to)); err == nil && last.ours() >= 0 {
		return last.failurePolicy()
	}
	return fallback
}
