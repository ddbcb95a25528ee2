package cli

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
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

// editedElsewhere returns the policies beside a folder that live commands have edited. Those of a controller are never edited.
func (env *Env) editedElsewhere(ctx context.Context, dir string, read *api.Folder, active []api.Policy) ([]folder.LivePolicy, error) {
	list, err := folder.EditedElsewhere(dir, read, active)
	return slices.DeleteFunc(list, func(p folder.LivePolicy) bool {
		return !env.belongsInFolder(p) || env.Backend != nil && env.Backend.IsManaged(ctx, p.PolicyName)
	}), err
}

// warnElsewhere names the live edits that a folder cannot take over.
func (env *Env) warnElsewhere(dir string, list []folder.LivePolicy) {
	for _, p := range list {
		env.Warn("%s is not in %s, so these rules of live commands cannot be taken over:", policy.Key(p.PolicyName).String(), dir)
		for _, permission := range p.Accepted {
			fmt.Fprintf(env.Err, "  %s\n", quote.Text(permission))
		}
	}
	if len(list) > 0 {
		env.Warn("applying a manifest that lacks them reverts them; add them to it, or move it into %s and take over again", dir)
	}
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
	review, _ := env.RawClient().Review(ctx) // a user who cannot read decisions cannot record them either

	intent := api.PatchRequest{Deny: true}
	for _, e := range review.Held {
		if e.State != "refused" || e.Drafted || !ahead(e.Client) && !ahead(e.Server) {
			continue
		}
		call := api.Call{Connection: api.Connection{Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}}
		p, err := env.Patch(ctx, api.PatchRequest{Deny: true, Calls: []api.Call{call}}) // fails if an end is gone
		if isDenied := err == nil && len(p.Edits)+len(p.Obstacles) == 0; isDenied {
			intent.Calls = append(intent.Calls, call)
		}
	}
	if len(intent.Calls) == 0 {
		return nil, nil
	}

	intent.Folder = read
	p, err := env.Patch(ctx, intent)
	return slices.DeleteFunc(p.Edits, func(e api.PolicyText) bool { return e.Before == "" }), err
}

// printEdits prints edits of a folder to standard error.
func (env *Env) printEdits(edits []api.PolicyText) {
	for _, e := range edits {
		folder.PrintDiff(env.Err, policy.Key(e.PolicyName).String(), []byte(e.Before), []byte(e.After))
	}
}
