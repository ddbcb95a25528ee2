package desired

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// Classes of replicated keys. The key of a policy is its store key, and that of a mode is a service's name or "*".
const (
	ClassPolicy = "policy"
	ClassMode   = "mode"
)

// signing decides which signatures a change of policies or modes needs. The zero value accepts everything.
type signing struct {
	trust      sign.Trust
	unsigned   string // one of the unsigned constants; empty: accept
	cluster    string // documents for another one are refused
	onUnsigned func(change string)
}

// newSigning reads the cluster configuration, which is nil on a single node. The callback reports accepted changes
// that should have been signed.
func newSigning(c *config.Cluster, onUnsigned func(change string)) signing {
	if c == nil {
		return signing{}
	}
	var keys []ed25519.PublicKey
	for _, key := range c.Trust {
		keys = append(keys, ed25519.PublicKey(key))
	}
	return signing{trust: sign.TrustIn(keys...), unsigned: c.Unsigned, cluster: c.Name, onUnsigned: onUnsigned}
}

// Verifies reports whether signatures are verified.
func (s signing) Verifies() bool { return !s.trust.Empty() || s.refuses() }

// refuses reports whether nothing changes without a trusted signature.
func (s signing) refuses() bool { return s.unsigned == config.UnsignedRefuse }

// Hash is equal on nodes with the same trust configuration.
func (s signing) Hash() []byte {
	if !s.Verifies() {
		return nil
	}
	return append(s.trust.Hash(), s.unsigned...)
}

var errNotSigned = errors.New("changes without a trusted signature are refused here (cluster.unsigned: refuse); " +
	"see bulkhead policy sign --help")

// verify verifies a document and returns its rank: higher for later signatures, 0 if unsigned.
func (s signing) verify(d *sign.Document) (rank uint64, err error) {
	if !s.Verifies() {
		return 0, nil
	}
	sig, err := s.trust.VerifyDocument(d)
	switch {
	case err == nil && sig.Cluster != "" && sig.Cluster != s.cluster:
		return 0, fmt.Errorf("signed for cluster %q, this is %q", sig.Cluster, s.cluster)
	case err == nil:
		return sig.Serial(), nil
	case errors.Is(err, sign.ErrForged):
		return 0, err
	case s.refuses():
		return 0, fmt.Errorf("%w; %w", err, errNotSigned)
	}
	return 0, s.checkUnsigned(err.Error())
}

// checkUnsigned returns an error if unsigned changes are refused, and calls onUnsigned if they raise an alert.
func (s signing) checkUnsigned(change string) error {
	switch {
	case s.refuses():
		return fmt.Errorf("%s; %w", change, errNotSigned)
	case s.unsigned == config.UnsignedAlert && s.onUnsigned != nil:
		s.onUnsigned(change)
	}
	return nil
}

// CheckRecord is [gossip.Config.Check]. It accepts only the policies, modes and quarantines that the local API would accept.
func (s signing) CheckRecord(rec gossip.Record) (rank uint64, err error) {
	switch rec.Class {
	case ClassPolicy:
		ref, err := store.ParsePolicyRef(rec.Key)
		if err != nil {
			return 0, err
		}
		return s.CheckPolicy(ref, rec.Value)
	case ClassMode:
		return s.checkMode(rec.Key, rec.Value)
	case ClassQuarantine:
		return s.checkQuarantine(rec)
	case ClassSwitch:
		if _, on := decodeSwitch(rec); on {
			return 0, s.checkUnsigned("mode learn of *: not signed")
		}
	}
	return 0, nil
}

// CheckPolicy verifies the text of a policy, or its removal if text is nil. Shadows deny nothing and need no
// signature.
func (s signing) CheckPolicy(ref store.PolicyRef, text []byte) (rank uint64, err error) {
	if ref.Shadow {
		return 0, nil
	}
	if text == nil {
		return 0, s.checkUnsigned(fmt.Sprintf("removal of %s: not signed", ref))
	}
	d, err := sign.Open(text)
	if err != nil {
		if !s.Verifies() {
			return 0, nil // the parser reports the error later
		}
		return 0, fmt.Errorf("%s: %w", ref, err)
	}
	named, err := subject(d)
	if err != nil {
		return 0, err
	}
	// A document that is signed as a shadow must not become an active policy.
	if named != ref {
		return 0, fmt.Errorf("it names %s, but is stored under %s", named, ref)
	}
	return s.verify(d)
}

// subject returns the policy that a document defines or removes.
func subject(d *sign.Document) (store.PolicyRef, error) {
	o, err := d.Order()
	switch {
	case err != nil:
		return store.PolicyRef{}, err
	case o == nil:
		key, shadow := d.Subject()
		return store.PolicyRef{Key: key, Shadow: shadow}, nil
	case o.Kind != sign.KindRemoval:
		return store.PolicyRef{}, fmt.Errorf("a %s where a policy or a removal is wanted", o.Kind)
	}
	return refOfRemoval(o), nil
}

func refOfRemoval(o *sign.Order) store.PolicyRef {
	return store.PolicyRef{Key: policy.Key{Kind: o.Of, Namespace: o.Namespace, Name: o.Name}, Shadow: o.Shadow}
}

// checkMode verifies the replicated mode of a service.
func (s signing) checkMode(service string, value []byte) (rank uint64, err error) {
	if service != AllServices {
		if _, err := identity.ParseService(service); err != nil {
			return 0, err
		}
	}
	mode, d, err := readMode(service, value)
	if err != nil {
		return 0, err
	}
	// A signature does not cover comments, and decodeMode takes the mode from one.
	if _, unsigned := decodeMode(value); d == nil || unsigned {
		return 0, s.checkUnsigned(fmt.Sprintf("mode %s of %s: not signed", mode, service))
	}
	return s.verify(d)
}

// readMode decodes a replicated mode, which is a word or a signed document. DefaultMode means that none is set.
func readMode(service string, value []byte) (string, *sign.Document, error) {
	if value == nil {
		return sign.DefaultMode, nil, nil
	}
	if _, err := policy.ParseMode(string(value)); err == nil {
		return string(value), nil, nil
	}
	d, err := sign.Open(value)
	if err != nil {
		return "", nil, fmt.Errorf("mode of %s: %w", service, err)
	}
	o, err := d.Order()
	if err != nil {
		return "", nil, err
	}
	if o == nil || o.Kind != sign.KindMode || serviceOfMode(o) != service {
		return "", nil, fmt.Errorf("mode of %s: another document", service)
	}
	return o.Mode, d, nil
}

// serviceOfMode returns the service of a Mode document, in the form that requests use.
func serviceOfMode(o *sign.Order) string {
	return strings.TrimPrefix(o.Namespace+"/"+o.Name, "/")
}

// policyOfRecord returns the text of a replicated policy, or false if the policy was removed.
func policyOfRecord(rec gossip.Record) (string, bool) {
	if rec.Value == nil {
		return "", false
	}
	if o, err := sign.ReadOrder(rec.Value); err == nil && o != nil {
		return "", false
	}
	return string(rec.Value), true
}

// modeOfRecord returns a replicated mode, or nil if the service has no mode of its own.
func modeOfRecord(rec gossip.Record) (*policy.Mode, error) {
	if r, ok := decodeMode(rec.Value); ok {
		return r.mode, nil
	}
	word, _, err := readMode(rec.Key, rec.Value)
	if err != nil || word == sign.DefaultMode {
		return nil, err
	}
	mode, err := policy.ParseMode(word)
	return &mode, err
}

// Refusal converts a signature error into an API error.
func Refusal(err error) error {
	if errors.Is(err, errNotSigned) || errors.Is(err, sign.ErrForged) || errors.Is(err, sign.ErrUntrusted) {
		return api.Errorf(api.Denied, "%v", err)
	}
	if errors.Is(err, gossip.ErrOutranked) {
		return api.Errorf(api.Conflict, "%v; sign it again: bulkhead policy sign --renew", err)
	}
	return err
}

// parseFile parses and verifies a file of policyDir. It accepts all of its policies or none.
func (s signing) parseFile(name string, data []byte) ([]policy.Policy, error) {
	list, err := parsePolicies(name, data)
	if err != nil || !s.Verifies() {
		return list, err
	}
	for i := range list {
		if _, err := s.CheckPolicy(store.PolicyRefOf(&list[i]), []byte(list[i].Text)); err != nil {
			return nil, fmt.Errorf("%s: %w", list[i].Source, err)
		}
	}
	return list, nil
}

// alertUnsigned raises an alert for an accepted change that should have been signed.
func (st *State) alertUnsigned(change string) {
	const help = "bulkhead policy sign --help"
	now := st.now()
	st.alerts.Send(alert.Alert{
		Kind:     alert.Cluster,
		Severity: alert.High,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     st.cfg.Node,
		Client:   alert.Party{Service: "node"},
		Verdict:  policy.Alert,
		Reason:   "accepted without a trusted signature: " + change,
		Advice:   "sign it (" + help + "), and set cluster.unsigned: refuse when everything is signed",
		Details:  &alert.Details{Advice: []advice.Advice{advice.Inspecting(help)}},
	})
}
