package team

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

const askServer = "; for the daemons' own preview, run: kubectl apply --dry-run=server"

// change is a request as writes and deletions of policy objects.
type change struct {
	puts    []policy.Policy
	deletes []policy.Key
	prune   bool
}

// preview implements api.PathPreview.
func (f *Fallback) preview(r *http.Request) (api.Preview, error) {
	var request api.ApplyRequest
	body, err := r.GetBody() // the attempt to reach a daemon has closed r.Body
	if err == nil {
		err = json.NewDecoder(body).Decode(&request)
	}
	if err != nil {
		return api.Preview{}, err
	}
	if request.Mode != "" || len(request.ModeLabels) > 0 {
		return api.Preview{}, api.Errorf(api.Denied, "only cluster administrators change modes; to see what mode enforce would deny, run: kubectl bulkhead policy simulate -f FILE")
	}
	if request.Do != api.DoApply && request.Do != api.DoDelete {
		return api.Preview{}, *f.denied.Load()
	}
	c, err := changeOf(request)
	if err != nil {
		return api.Preview{}, api.Errorf(api.BadRequest, "%v", err)
	}
	keys, name := c.deletes, ""
	for i := range c.puts {
		keys = append(slices.Clip(keys), c.puts[i].Key())
	}
	for _, key := range keys {
		if name = cmp.Or(name, key.Namespace); key.Namespace == "" || key.Namespace != name {
			return api.Preview{}, f.refuse(fmt.Sprintf("without them, a preview covers the policies of one namespace, so it cannot include %s", key))
		}
	}
	n, err := f.load(r.Context(), cmp.Or(name, f.Namespace()))
	if err != nil {
		return api.Preview{}, err
	}
	return n.preview(c)
}

func changeOf(r api.ApplyRequest) (change, error) {
	c := change{prune: r.Prune}
	var errs []error
	for _, name := range r.Names {
		c.deletes = append(c.deletes, policy.Key{Kind: name.Kind, Namespace: name.Namespace, Name: name.Name})
	}
	for _, file := range r.Files {
		list, err := policy.ParseAmong(file.Name, []byte(file.Data))
		errs = append(errs, err)
		for _, p := range list {
			if p.Shadow = p.Shadow || r.Shadow; r.Do == api.DoDelete {
				c.deletes = append(c.deletes, p.Key())
			} else {
				c.puts = append(c.puts, p)
			}
		}
	}
	return c, errors.Join(errs...)
}

// apply returns the policies after a change, and fills in the names of those that it affects.
func (c change) apply(before []policy.Policy, out *api.Preview) (after []policy.Policy, touched map[policy.Key]bool) {
	out.Created, out.Changed, out.Removed, touched = []string{}, []string{}, []string{}, map[policy.Key]bool{}
	for _, p := range c.puts {
		i := slices.IndexFunc(before, func(o policy.Policy) bool { return o.Key() == p.Key() && o.Shadow == p.Shadow })
		switch {
		case i < 0:
			out.Created, touched[p.Key()] = append(out.Created, nameOf(&p)), true
		case !reflect.DeepEqual(before[i].Spec, p.Spec):
			out.Changed, touched[p.Key()] = append(out.Changed, nameOf(&p)), true
		}
	}
	after = slices.Clone(c.puts)
	for _, p := range before {
		i := slices.IndexFunc(c.puts, func(o policy.Policy) bool { return o.Key() == p.Key() })
		switch {
		case i < 0 && !c.prune && !slices.Contains(c.deletes, p.Key()):
			after = append(after, p)
		case i < 0 || c.puts[i].Shadow != p.Shadow:
			out.Removed = append(out.Removed, nameOf(&p))
		}
	}
	return after, touched
}

func nameOf(p *policy.Policy) string {
	if p.Shadow {
		return p.Key().String() + " (shadow)"
	}
	return p.Key().String()
}

func (n *namespace) preview(c change) (api.Preview, error) {
	var names api.Preview
	after, touched := c.apply(n.policies, &names)
	set, err := policy.NewSet(after...)
	if err != nil {
		return api.Preview{}, api.Errorf(api.BadRequest, "%v", err)
	}
	now, next := n.world(n.set), n.world(set)
	out := impact.Compare(n.view, n.used(), now, next, touched)
	out.Created, out.Changed, out.Removed = names.Created, names.Changed, names.Removed
	out.Incomplete = slices.Concat(n.gaps, addressGroups(slices.Concat(n.policies, c.puts)))
	out.Risks = append(impact.Risks(n.view, n.edges, n.unseen, now, next, len(out.Created) > 0), n.disagreements(&now)...)
	if own := n.own(); len(touched)+len(out.Removed) > 0 { // without graphs, the mode is unknown
		out.Enforced = len(own) == 0 || slices.ContainsFunc(own, func(s identity.Service) bool { return n.modeOf(s) == policy.Enforce })
	}
	n.addUnisolated(set, &out)

	shown := sha256.New()
	fmt.Fprintln(shown, out.Created, out.Changed, out.Removed)
	for _, row := range out.Breaks {
		fmt.Fprintln(shown, apirow.NameOfRow(&row.Edge))
	}
	out.Token = fmt.Sprintf("%.16x", shown.Sum(nil))
	return out, nil
}

// addUnisolated reports the services that no policy of the namespace isolates after a change.
func (n *namespace) addUnisolated(after *policy.Set, out *api.Preview) {
	for _, s := range n.own() {
		for _, dir := range directions {
			if len(n.selecting(n.set, s, dir)) == 0 || len(n.selecting(after, s, dir)) > 0 {
				continue
			}
			side := fmt.Sprintf("%s of %s", dir, s)
			out.Warnings = append(out.Warnings, side+" is no longer isolated by a policy of its namespace")
			if n.modeOf(s) == policy.Enforce {
				out.Opened = append(out.Opened, side)
			}
		}
	}
}

// addressGroups describes the rules that cannot be evaluated, because AddressGroups are cluster-scoped.
func addressGroups(policies []policy.Policy) (out []string) {
	for _, p := range policies {
		for _, r := range slices.Concat(p.Spec.Ingress, p.Spec.Egress) {
			for _, peer := range r.Peers {
				if peer.AddressGroup != "" && !p.Shadow {
					out = append(out, fmt.Sprintf("%s uses AddressGroup %s, whose addresses are not published%s", p.Key(), peer.AddressGroup, askServer))
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// disagreements checks the evaluation of the current policies against the verdicts that the daemons published.
func (n *namespace) disagreements(now *simulate.World) []string {
	denies := func(verdict string) bool { return verdict == api.VerdictDeny || verdict == api.VerdictAlert }
	var edges []string
	for _, e := range n.used() {
		if published := n.published[e.Key].Verdict; published != "" && denies(published) != denies(impact.Verdict(now, n.view, &e)) {
			edges = append(edges, e.Key.String())
		}
	}
	if len(edges) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the daemons published another verdict for %s (%s): a policy changed in the last seconds, or the verdict depends on facts that are not published%s",
		count.Of(len(edges), "edge", "edges"), apirow.FirstNames(edges), askServer)}
}
