package desired

import (
	"cmp"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// order is a Mode or Removal document in a request.
type order struct {
	sign.Order
	text []byte
	at   string // the file, for messages
}

// extractOrders extracts the orders from files and keeps the line numbers of the remaining documents.
func extractOrders(files []api.File) (out []api.File, orders []order, err error) {
	out = make([]api.File, 0, len(files))
	for _, f := range files {
		remaining, inFile, err := sign.Orders([]byte(f.Data))
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		for _, o := range inFile {
			orders = append(orders, order{Order: o.Order, text: o.Text, at: f.Name})
		}
		if len(inFile) > 0 {
			f.Data = string(remaining)
		}
		out = append(out, f)
	}
	return out, orders, nil
}

// applyOrders adds orders to the plan. given are the policies of the same request.
func (p *Plan) applyOrders(orders []order, given map[store.PolicyRef]bool) error {
	for _, o := range orders {
		var err error
		switch o.Kind {
		case sign.KindMode:
			err = p.applyMode(o)
		case sign.KindQuarantine:
			err = api.Errorf(api.BadRequest, "%s: a quarantine is no change of policies; pass it to: bulkhead quarantine -f", o.at)
		default:
			err = p.applyRemoval(o, given)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// applyRemoval plans a Removal document. given are the policies of the same request.
func (p *Plan) applyRemoval(o order, given map[store.PolicyRef]bool) error {
	ref := refOfRemoval(&o.Order)
	current, exists := p.Wanted[ref]
	switch {
	case given[ref]:
		return api.Errorf(api.BadRequest, "%s: %s is applied and removed by the same request", o.at, ref)
	case !exists:
		p.Result.Unchanged = append(p.Result.Unchanged, ref.String())
		return nil
	case current.From != store.SourceAPI:
		return api.Errorf(api.Conflict, "%s: %s is managed by %s; remove it there", o.at, ref, current.From)
	}
	delete(p.Wanted, ref)
	p.order(ClassPolicy, ref.StoreKey(), o.text)
	return nil
}

func (p *Plan) applyMode(o order) error {
	name := serviceOfMode(&o.Order)
	var mode *policy.Mode // nil for the default
	if o.Mode != sign.DefaultMode {
		parsed, err := policy.ParseMode(o.Mode)
		if err != nil {
			return api.Errorf(api.BadRequest, "%s: %v", o.at, err)
		}
		mode = &parsed
	}
	var next *Modes
	switch service, err := identity.ParseService(name); {
	case name == AllServices && mode == nil:
		return api.Errorf(api.BadRequest, "%s: the mode of all services has no default", o.at)
	case name == AllServices:
		// Even learn is set as an ordinary mode here, because the record of the emergency switch cannot carry a signature.
		next = p.Modes.Lifted().Rewrite(map[identity.Service]*policy.Mode{state.All: mode})
	case err != nil:
		return api.Errorf(api.BadRequest, "%s: %v", o.at, err)
	default:
		next = p.Modes.Overruled([]identity.Service{service}).Edit(map[identity.Service]*policy.Mode{service: mode})
	}
	if len(next.Own) > state.MaxModes {
		return api.Errorf(api.BadRequest, "%d services with a mode of their own, limit %d", len(next.Own), state.MaxModes)
	}
	p.Modes = next
	p.order(ClassMode, name, o.text)
	return nil
}

// order records the signed document that is replicated for a key.
func (p *Plan) order(class, key string, text []byte) {
	if p.Orders == nil {
		p.Orders = map[gossip.ID][]byte{}
	}
	p.Orders[gossip.ID{Class: class, Key: key}] = text
}

// allow verifies the signatures of a finished plan. It rejects a version signed before the active one as a replay.
func (s signing) allow(p *Plan) error {
	if !s.Verifies() {
		return nil
	}
	if p.confirm > 0 {
		return api.Errorf(api.Denied, "an automatic rollback would be unsigned; "+
			"omit --confirm-within and test the change with --shadow first")
	}
	for _, x := range p.Diff {
		if err := s.allowPolicyRef(p, x); err != nil {
			return Refusal(fmt.Errorf("%s: %w", x.PolicyRef, err))
		}
	}
	if p.Change.Generation == nil {
		return nil
	}
	for _, m := range p.Change.Generation.Modes {
		value := p.Orders[gossip.ID{Class: ClassMode, Key: m.Service}]
		if value == nil && m.After != nil {
			value = []byte(m.After.String())
		}
		if _, err := s.checkMode(m.Service, value); err != nil {
			return Refusal(err)
		}
	}
	return nil
}

func (s signing) allowPolicyRef(p *Plan, x state.PolicyChange) error {
	if !isFromAPI(cmp.Or(x.After, x.Before)) {
		return nil // files of policyDir are verified when they are read
	}
	text := p.Orders[gossip.ID{Class: ClassPolicy, Key: x.StoreKey()}]
	if x.After != nil {
		text = []byte(x.After.Text)
	}
	rank, err := s.CheckPolicy(x.PolicyRef, text)
	if err != nil || x.Before == nil {
		return err
	}
	if before, err := s.CheckPolicy(x.PolicyRef, []byte(x.Before.Text)); err == nil && rank < before {
		return gossip.ErrOutranked
	}
	return nil
}
