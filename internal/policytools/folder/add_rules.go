package folder

import (
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// AddRules copies rules that the writer has made for an active policy into the file that has that policy.
func AddRules(files []api.File, r api.AlertRules) (found bool, err error) {
	d := policy.Ingress
	if r.Direction == policy.Egress.String() {
		d = policy.Egress
	}
	rules, err := policytext.ParseRules(d, r.YAML)
	if err != nil {
		return false, err
	}

	file, err := Edit(files, policy.Key(r.PolicyName), func(document string) (string, error) {
		return policytext.Update(document, policy.Key(r.PolicyName), func(p *policy.Policy) {
			policytext.SetRules(p, d, append(p.Rules(d), policytext.Minus(rules, p.Rules(d))...))
		})
	})
	if err != nil && !errors.Is(err, policytext.ErrNotFound) {
		return false, fmt.Errorf("%s: %w", file.Name, err)
	}
	return err == nil, nil
}
