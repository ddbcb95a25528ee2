package change

import (
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// MaxPolicyBytes limits the policy text that is parsed at once, because its syntax tree takes about twenty times as
// much memory.
const MaxPolicyBytes = 16 << 20

// parseFiles parses the files of a request. A policy that is defined twice is an error. If shadow is set, all policies
// become shadows.
func parseFiles(files []api.File, shadow bool) ([]policy.Policy, error) {
	var out []policy.Policy
	var errs []error
	definedAt := map[state.PolicyRef]string{}
	size := 0
	for _, f := range files {
		size += len(f.Data)
		if size > MaxPolicyBytes {
			return nil, fmt.Errorf("%s: more than %d MiB of policies with the files before it; apply them in parts",
				f.Name, MaxPolicyBytes>>20)
		}
		list, err := policy.ParseAmong(f.Name, []byte(f.Data))
		errs = append(errs, err)
		for i := range list {
			p := &list[i]
			p.Shadow = p.Shadow || shadow
			ref := state.PolicyRefOf(p)
			if at, twice := definedAt[ref]; twice {
				errs = append(errs, fmt.Errorf("%s: %s is already defined at %s", p.Source, ref, at))
			}
			definedAt[ref] = p.Source
		}
		out = append(out, list...)
		if len(out) > state.MaxPolicies {
			return nil, fmt.Errorf("%s: more than %d policies with the files before it; nothing was changed", f.Name, state.MaxPolicies)
		}
	}
	return out, errors.Join(errs...)
}
