package policyedit

import (
	"errors"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Extend adds rules to the policy key in text, so that it has every permission of the first policy in generated. It
// removes nothing, and does not change a direction that the policy does not isolate.
func Extend(text string, key policy.Key, generated string) (string, error) {
	current := find([]byte(text), key)
	fresh, err := policy.ParseAmong("generated", []byte(generated))
	if current == nil || len(fresh) == 0 {
		return "", errors.Join(err, ErrNotFound)
	}
	for _, d := range []policy.Direction{policy.Ingress, policy.Egress} {
		if !current.Isolates(d) {
			continue
		}
		missing := without(permissions(&fresh[0], d), permissions(current, d))
		if text, err = addPermissions(text, *current, d, missing); err != nil {
			return "", err
		}
	}
	return text, nil
}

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
