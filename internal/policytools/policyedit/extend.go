package policyedit

import "github.com/bulkhead-firewall/bulkhead/policy"

// addPermissions appends rules for permissions to the policy p in text.
func addPermissions(text string, p policy.Policy, d policy.Direction, add []permission) (string, error) {
	if len(add) == 0 {
		return text, nil
	}
	rules, err := rulesOf(p, d, add)
	if err != nil {
		return "", err
	}
	return Add(text, p.Kind, p.Namespace, p.Name, d.String(), rules)
}
