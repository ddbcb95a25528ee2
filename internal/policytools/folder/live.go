package folder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// LivePolicy is a policy that a live command has added or edited, and that a folder lacks.
type LivePolicy struct {
	api.PolicyText          // the edit that adds it to the folder under the same name, so that a controller adopts it
	Services       []string // that it selects
	// Related is set if a policy of the folder selects one of these services too, or is in the same Kubernetes namespace.
	Related bool
}

// LivePolicies returns the separate policies that are active and not in a folder. It omits those that a node reads from a
// file, those whose rules all expire, and those that commands have removed from the folder.
func LivePolicies(dir string, folder *api.Folder, list []api.Policy, now time.Time) (out []LivePolicy, err error) {
	others, err := outside(dir, folder, list)
	for _, p := range others {
		if p.After, err = adoptable(p.After, now); err != nil {
			return nil, fmt.Errorf("%s: %w", policy.Key(p.PolicyName), err)
		}
		if p.After != "" {
			out = append(out, p)
		}
	}
	return out, err
}

// outside returns the stored policies that a folder lacks, with their active texts.
func outside(dir string, folder *api.Folder, list []api.Policy) (out []LivePolicy, err error) {
	parsed, err := patch.ParseFolder(folder)
	if err != nil {
		return nil, err
	}
	active := byKey(list)
	removed, _ := readRemovals(dir, active)

	inFolder, services, namespaces := map[policy.Key]bool{}, map[string]bool{}, map[string]bool{}
	for _, file := range parsed.Policies {
		inFolder[file.Key()] = true
		namespaces[file.Namespace] = true
		for _, service := range servicesOf(active[file.Key()]) {
			services[service] = true
		}
	}

	for _, row := range list {
		key := policy.Key{Kind: row.Kind, Namespace: row.Namespace, Name: row.Name}
		_, wasRemoved := removed[key]
		isStored := row.Source == state.SourceAPI || row.Source == state.SourceKubernetes
		if inFolder[key] || wasRemoved || !isStored || row.Mode != policy.ModeEnforce || row.Trial != "" {
			continue
		}

		p := LivePolicy{PolicyText: api.PolicyText{PolicyName: api.PolicyName(key), After: row.YAML}, Services: servicesOf(row)}
		p.Related = row.Source == state.SourceKubernetes && namespaces[key.Namespace] ||
			slices.ContainsFunc(p.Services, func(service string) bool { return services[service] })
		out = append(out, p)
	}
	return out, nil
}

func servicesOf(p api.Policy) []string { return slices.Concat(p.Selects, p.Stopped) }

// isAdoptable reports whether p, which may be nil, is a policy that commands add beside those of a service.
func isAdoptable(p *policy.Policy) bool {
	return policytext.IsSeparate(p) || permit.IsLookupPolicy(p) && strings.HasSuffix(p.Name, permit.LookupPolicySuffix)
}

// adoptable returns the file for an active policy, without the metadata of other tools. It is empty unless the policy is a
// separate one with a permanent effect.
func adoptable(text string, now time.Time) (string, error) {
	if !strings.Contains(text, policytext.SeparateAnnotation) && !strings.Contains(text, "lookups") {
		return "", nil // saves parsing it
	}
	p, _ := policytext.Parse(text) // an invalid policy has nothing worth keeping
	if !isAdoptable(p) {
		return "", nil
	}

	permanent := *p
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		policytext.SetRules(&permanent, d, policytext.Without(p.Rules(d), func(r policy.Rule) bool { return !r.Expires.IsZero() }))
		policytext.SetRules(p, d, policytext.Without(p.Rules(d), func(r policy.Rule) bool { return isExpired(r, now) }))
	}
	if policytext.Pointless(&permanent) {
		return "", nil
	}
	p.Labels, p.Annotations = nil, policytext.Settings(p)
	return policytext.Rewrite("", *p)
}
