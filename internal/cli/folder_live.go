package cli

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A live "allow" or "deny" edits a policy, or adds a separate one if that policy has another owner. This file finds what a
// folder lacks of them, apart from added rules; see [folder.Lacking].

// livePolicies returns the edits that add the wanted separate policies to a folder. It omits those that another tool
// manages, because they belong to another repository, or are about to be pruned.
func (env *Env) livePolicies(
	ctx context.Context, dir string, read *api.Folder, active []api.Policy, wanted func(folder.LivePolicy) bool,
) (edits []api.PolicyText, err error) {
	list, err := folder.LivePolicies(dir, read, active, time.Now())
	for _, p := range list {
		if wanted(p) && (env.Backend == nil || !env.Backend.IsManaged(ctx, p.PolicyName)) {
			edits = append(edits, p.PolicyText)
		}
	}
	return edits, err
}

// editsBeside returns the separate policies that give a folder the effect of live commands on its neighbours. The policies
// of a controller are never edited.
func (env *Env) editsBeside(ctx context.Context, dir string, read *api.Folder, active []api.Policy) ([]api.PolicyText, error) {
	neighbours, err := folder.NeighboursOf(dir, read, active)
	neighbours = slices.DeleteFunc(neighbours, func(n folder.Neighbour) bool {
		return !env.belongsInFolder(n.LivePolicy) || env.Backend != nil && env.Backend.IsManaged(ctx, n.PolicyName)
	})
	if err != nil || len(neighbours) == 0 {
		return nil, err
	}
	edits, err := neighbours.Allowed(read, active)
	if err != nil {
		return nil, err
	}

	// A removed rule leaves no trace in its policy, so each denial that rests on a neighbour becomes a Deny rule.
	intent := api.PatchRequest{Deny: true}
	intent.Calls = env.deniedCalls(ctx, func(e api.HeldEdge) bool { return e.Rule == "" && slices.ContainsFunc(e.DeniedBy, neighbours.Select) })
	if len(intent.Calls) == 0 {
		return edits, nil
	}
	if intent.Folder, err = neighbours.Opened(*read); err != nil {
		return nil, err
	}
	p, err := env.Patch(ctx, intent)
	for _, obstacle := range p.Obstacles {
		env.Warn("a live denial cannot be taken over: %s", obstacle)
	}
	return append(edits, slices.DeleteFunc(p.Edits, func(e api.PolicyText) bool { return !addsDenyRule(e) })...), err
}

// addsDenyRule reports whether an edit of "deny" adds a rule. The others remove rules; see [Env.liveDenials].
func addsDenyRule(e api.PolicyText) bool {
	p, _ := policytext.Parse(e.After) // the writer has produced it
	isDeny := func(r policy.Rule) bool { return r.Action == policy.ActionDeny }
	return policytext.IsSeparate(p) && slices.ContainsFunc(slices.Concat(p.Spec.Ingress, p.Spec.Egress), isDeny)
}

// belongsInFolder reports whether a policy is about the services of the folder, or those that the command names.
func (env *Env) belongsInFolder(p folder.LivePolicy) bool {
	if p.Related || env.allNamespaces {
		return true
	}
	return env.namespace != "" && (p.Namespace == env.namespace || env.only != "" && env.InNamespace(p.Services...))
}

// LiveDecisions returns the edits that add to a folder the separate policies which already implement an intent, in any
// namespace. Without them, the intent would count as done although the files lack it. planned are its other edits.
func (env *Env) LiveDecisions(ctx context.Context, dir string, intent api.PatchRequest, planned []api.PolicyText) ([]api.PolicyText, error) {
	if intent.Folder == nil {
		return nil, nil
	}
	active, err := env.RawClient().Policies(ctx)
	if err != nil {
		return nil, err
	}

	// These are the policies from which the opposite intent would take a rule. If it is impossible, there are none.
	opposite := sync.OnceValue(func() []api.PolicyText {
		p, _ := env.Patch(ctx, api.PatchRequest{Deny: !intent.Deny, Calls: intent.Calls, Alert: intent.Alert, Subjects: intent.Subjects})
		return p.Edits
	})
	return env.livePolicies(ctx, dir, intent.Folder, active, func(p folder.LivePolicy) bool {
		isSame := func(e api.PolicyText) bool { return e.PolicyName == p.PolicyName }
		return !slices.ContainsFunc(planned, isSame) && slices.ContainsFunc(opposite(), isSame)
	})
}

// liveDenials returns the edits that take from the files the rules which a live "deny" has taken from their policies. Only
// the recorded decision tells such a rule from one that is not applied yet.
func (env *Env) liveDenials(ctx context.Context, read *api.Folder, active []api.Policy) ([]api.PolicyText, error) {
	ahead, err := folder.Ahead(read, active, time.Now())
	if err != nil || ahead == nil {
		return nil, err
	}
	calls := env.deniedCalls(ctx, func(e api.HeldEdge) bool { return ahead(e.Client) || ahead(e.Server) })
	if len(calls) == 0 {
		return nil, nil
	}
	p, err := env.Patch(ctx, api.PatchRequest{Deny: true, Calls: calls, Folder: read})
	return slices.DeleteFunc(p.Edits, func(e api.PolicyText) bool { return e.Before == "" }), err
}

// deniedCalls returns the wanted calls that a user has denied, and that the active policies still deny.
func (env *Env) deniedCalls(ctx context.Context, wanted func(api.HeldEdge) bool) (calls []api.Call) {
	review, _ := env.RawClient().Review(ctx) // a user who cannot read decisions cannot record them either
	for _, e := range review.Held {
		if e.State != "refused" || e.Drafted || !wanted(e) {
			continue
		}
		call := api.Call{Connection: api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}}
		p, err := env.Patch(ctx, api.PatchRequest{Deny: true, Calls: []api.Call{call}}) // fails if an end is gone
		if isDenied := err == nil && len(p.Edits)+len(p.Obstacles) == 0; isDenied {
			calls = append(calls, call)
		}
	}
	return calls
}

// printEdits prints edits of a folder to standard error.
func (env *Env) printEdits(edits []api.PolicyText) {
	for _, e := range edits {
		folder.PrintDiff(env.Err, policy.Key(e.PolicyName).String(), []byte(e.Before), []byte(e.After))
	}
}

// PoliciesIn returns the policies of the files of a request, in the namespaces that they will get. It returns none if a
// file is invalid, which the request reports.
func (env *Env) PoliciesIn(files []api.File) []policy.Policy {
	read := &api.Folder{Files: files}
	if env.Kube != nil {
		read.Namespace = env.defaultNamespace()
	}
	parsed, err := patch.ParseFolder(read)
	if err != nil {
		return nil
	}
	return parsed.Policies
}
