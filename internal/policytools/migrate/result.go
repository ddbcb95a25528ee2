package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Status describes how converted policies compare with the original. Higher values are worse.
type Status uint8

const (
	Exact            Status = iota
	VersionDependent        // exact for some versions of the engine
	Stricter                // some connections that were allowed are denied
	Looser                  // some connections that were denied are allowed
	NotConvertible          // there is no output
	Invalid                 // the input is malformed; there is no output
)

func (s Status) String() string {
	return [...]string{"exact", "version-dependent", "stricter", "looser", "not convertible", "invalid"}[s]
}

func (s Status) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Result is the outcome for one object.
type Result struct {
	Source    string   `json:"source"` // file:line
	Kind      string   `json:"kind"`
	Namespace string   `json:"namespace,omitempty"`
	Name      string   `json:"name"`
	Status    Status   `json:"status"` // the worst of Reasons
	Reasons   []Reason `json:"reasons,omitempty"`

	Policies []policy.Policy `json:"-"`
}

// Key identifies the original object.
func (r *Result) Key() policy.Key {
	return policy.Key{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name}
}

// Reason is a difference caused by one field. With status Exact, it is an assumption to check.
type Reason struct {
	Source string `json:"source"` // file:line
	Field  string `json:"field,omitempty"`
	Status Status `json:"status"`
	Text   string `json:"text"`
}

func (r Reason) String() string {
	label := r.Status.String()
	if r.Status == Exact {
		label = "note"
	}
	return fmt.Sprintf("%s: %s: %s", r.Source, label, strings.TrimPrefix(r.Field+": "+r.Text, ": "))
}

// maxReasons limits the reasons of one object. A reason that worsens the status is always kept.
const maxReasons = 100

// report adds a reason about v to the result of its object.
func (v value) report(status Status, format string, args ...any) {
	o := v.object
	r := Reason{Source: v.source(), Field: v.path, Status: status, Text: fmt.Sprintf(format, args...)}
	worsens := status > o.Status
	if worsens || (len(o.Reasons) < maxReasons && !slices.Contains(o.Reasons, r)) {
		o.Reasons = append(o.Reasons, r)
	}
	o.Status = max(o.Status, status)
}

func (v value) invalid(format string, args ...any) {
	if text, _ := v.data.(string); strings.Contains(text, "${") || strings.Contains(text, "{{") {
		format += "; render the template first"
	}
	v.report(Invalid, format, args...)
}

// ruleContext describes the rule that is being converted.
type ruleContext struct {
	*Converter
	dir    policy.Direction
	action policy.Action
}

// ignore adds a reason to the object's result for a condition that cannot be expressed. It returns true if the caller must
// convert the match without the condition, and false if it must drop the match.
func (r ruleContext) ignore(v value, why string) bool {
	switch deny := r.action == policy.ActionDeny; {
	case r.options.AllowLooser && deny:
		v.report(Looser, "%s; this match is not denied", why)
		return false
	case r.options.AllowLooser:
		v.report(Looser, "%s; allowed without this condition", why)
		return true
	case deny:
		v.report(Stricter, "%s; denied without this condition (--allow-looser omits the match instead)", why)
		return true
	}
	v.report(Stricter, "%s; this match is not allowed (--allow-looser allows it without the condition)", why)
	return false
}

// unknownPeer reports a peer that cannot be identified and returns its replacement. It never allows everyone.
func (r ruleContext) unknownPeer(v value, why string) []policy.Peer {
	if r.action == policy.ActionAllow {
		v.report(Stricter, "%s; this peer is not allowed", why)
	} else if r.ignore(v, why) {
		return everyone()
	}
	return nil
}
