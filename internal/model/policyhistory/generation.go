// Package policyhistory lists, rolls back and confirms changes. The daemon uses it for the generations in its store, and the
// kubectl plugin for the changes of Kubernetes objects; only their [Storage] differs. The package does no I/O of its own.
//
// Daemons may not write Kubernetes objects, so the plugin reverts the changes to them.
package policyhistory

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Hash is the SHA-256 of a policy's text without surrounding whitespace.
type Hash [sha256.Size]byte

// HashOf returns the hash of a policy's text.
func HashOf(text string) Hash { return ExactHashOf(strings.TrimSpace(text)) }

// ExactHashOf returns the hash of a text with its surrounding white space.
func ExactHashOf(text string) Hash {
	h := sha256.New()
	var buf [4096]byte // a policy may have megabytes, which a conversion to []byte would copy
	for text != "" {
		n := copy(buf[:], text)
		h.Write(buf[:n])
		text = text[n:]
	}
	return Hash(h.Sum(nil))
}

func (h Hash) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString(h[:])), nil }

func (h *Hash) UnmarshalText(b []byte) error {
	n, err := hex.Decode(h[:], b)
	if err == nil && n != len(h) {
		err = fmt.Errorf("hash of %d bytes, want %d", n, len(h))
	}
	return err
}

// Generation is one applied change with the values that it replaced. An earlier state is the current one with
// later generations reverted, so a generation costs only as much as it changes.
type Generation struct {
	Number  uint64    `json:"number"`
	Time    time.Time `json:"time"`
	Who     string    `json:"who"`
	UID     *uint32   `json:"uid,omitempty"`
	PID     int32     `json:"pid,omitempty"`
	Cause   string    `json:"cause"`
	Reverts bool      `json:"reverts,omitempty"` // it restores an earlier state
	Message string    `json:"message,omitempty"`
	State   string    `json:"state,omitempty"`
	Files   []string  `json:"files,omitempty"`

	Requested bool   `json:"requested,omitempty"` // a client of the API made it; the others are automatic or replicated
	Undoes    uint64 `json:"undoes,omitempty"`    // the single generation that it reverts
	Combines  uint64 `json:"combines,omitempty"`  // if it has several changes of other nodes: how many numbers they span

	Changes []PolicyChange `json:"changes,omitempty"`
	Modes   []ModeChange   `json:"modes,omitempty"`
}

// States of a generation that needs confirmation.
const (
	StatePending    = "pending"
	StateConfirmed  = "confirmed"
	StateRolledBack = "rolled back"
)

// PolicyChange is one policy before and after a generation. nil means that it does not exist.
type PolicyChange struct {
	Slot   string       `json:"slot"`
	Before *PolicyState `json:"before,omitempty"`
	After  *PolicyState `json:"after,omitempty"`
}

// PolicyState is an earlier version of a policy. The texts of files in the watched directory are not kept, because only
// the file can restore such a policy.
type PolicyState struct {
	Text Hash   `json:"text"`
	From string `json:"from"`           // the source; see [state.Policy]
	File string `json:"file,omitempty"` // for messages
}

// ModeChange is a service's own mode before and after a generation; nil means that it has none. The service "*" stands
// for the default mode, and "NAMESPACE/" for the label of a Namespace.
type ModeChange struct {
	Service string       `json:"service"`
	Before  *policy.Mode `json:"before,omitempty"`
	After   *policy.Mode `json:"after,omitempty"`

	// Covered is the service's mode that the emergency switch hid before the change. It is set only if Before is nil and
	// the switch stayed on. Reverting the change restores it.
	Covered *policy.Mode `json:"covered,omitempty"`
}

// response returns the automatic response that the change begins or ends, if it is about one.
func (c ModeChange) response() (state.Response, bool) {
	key, _ := state.ParseKey(c.Service) // an invalid one records no response
	return state.ResponseOf(key)
}

// Describe returns the name of a mode and its values, for display.
func Describe(c ModeChange) (name, before, after string) {
	text := func(m *policy.Mode) string {
		if m == nil {
			return api.ModeDefault
		}
		return m.String()
	}
	name = c.Service
	if namespace, label := strings.CutSuffix(name, "/"); label {
		name = "namespace " + namespace
	} else if name == state.AllServices {
		name = "all other services"
	} else if r, ok := c.response(); ok {
		name = r.Service.String() + " in response to alert " + r.Alert
	}
	return "mode of " + name, text(c.Before), text(c.After)
}

// row converts a generation for the API.
func row(g *Generation) api.Generation {
	out := api.Generation{Number: g.Number, Time: g.Time, Who: g.Who, UID: g.UID, PID: g.PID, Cause: g.Cause, Message: g.Message,
		State: g.State, Files: g.Files, Modes: len(g.Modes)}
	for _, c := range g.Changes {
		var effect string
		switch {
		case c.After == nil:
			effect = "removed"
			out.Removed++
		case c.Before == nil:
			effect = "created"
			out.Created++
		default:
			effect = "changed"
			out.Changed++
		}
		x := api.GenerationChange{Name: c.Slot, What: effect, File: cmp.Or(c.After, c.Before, &PolicyState{}).File}
		if ref, err := state.ParsePolicyRef(c.Slot); err == nil {
			x.Name = ref.String()
		}
		out.Changes = append(out.Changes, x)
	}
	for _, m := range g.Modes {
		name, before, after := Describe(m)
		out.Changes = append(out.Changes, api.GenerationChange{Name: name, What: before + " → " + after})
	}
	return out
}
