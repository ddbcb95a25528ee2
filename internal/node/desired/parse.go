package desired

import (
	"errors"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPolicyBytes limits the text of policies that is read at a time: its tree takes some twenty times as much
// memory, on a node that has other work.
const maxPolicyBytes = 16 << 20

// parsePolicies parses a file of policyDir. It falls back to the lenient parser, because older versions accepted an
// unquoted "yes" as text.
func parsePolicies(name string, data []byte) ([]policy.Policy, error) {
	if len(data) > maxPolicyBytes {
		return nil, fmt.Errorf("%s: %d bytes, limit %d; split the file", name, len(data), maxPolicyBytes)
	}
	list, err := policy.ParseAmong(name, data)
	if err != nil {
		if old, bad := policy.Parse(name, data); bad == nil {
			return old, nil
		}
	}
	return list, err
}

// parseFiles parses all files of a request, or none. The same policy twice is an error. With shadow
// all of them are shadows, whatever they say themselves.
func parseFiles(files []api.File, shadow bool) ([]policy.Policy, error) {
	var out []policy.Policy
	var errs []error
	first := map[store.PolicyRef]string{}
	size := 0
	for _, f := range files {
		if size += len(f.Data); size > maxPolicyBytes {
			return nil, fmt.Errorf("%s: more than %d MiB of policies with the files before it; apply them in parts", f.Name, maxPolicyBytes>>20)
		}
		list, err := policy.ParseAmong(f.Name, []byte(f.Data))
		errs = append(errs, err)
		for i := range list {
			p := &list[i]
			p.Shadow = p.Shadow || shadow
			if at, twice := first[store.PolicyRefOf(p)]; twice {
				errs = append(errs, fmt.Errorf("%s: %s is already defined at %s", p.Source, store.PolicyRefOf(p), at))
			}
			first[store.PolicyRefOf(p)] = p.Source
		}
		if out = append(out, list...); len(out) > state.MaxPolicies {
			return nil, fmt.Errorf("%s: more than %d policies with the files before it; nothing was changed", f.Name, state.MaxPolicies)
		}
	}
	return out, errors.Join(errs...)
}

// parseStored reads a policy of the store: one, of that key.
func parseStored(s store.PolicyRef, file, text string) (policy.Policy, error) {
	list, err := policy.Parse(file, []byte(text))
	if err == nil && (len(list) != 1 || list[0].Key() != s.Key) {
		err = fmt.Errorf("contains %d policies, want one of that name", len(list))
	}
	if err != nil {
		return policy.Policy{}, fmt.Errorf("%s: %w", s.StoreKey(), err)
	}
	list[0].Source, list[0].Shadow = file, s.Shadow
	return list[0], nil
}
