package patch

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// inFolder returns the options for a patch to the files of a folder. They will replace the active policies once they are
// applied, and no other policy may be copied into them.
func (b *Builder) inFolder(o permit.Options) (_ permit.Options, err error) {
	var list []policy.Policy
	editable := map[policy.Key]bool{}
	size := 0
	for _, f := range b.request.Folder.Files {
		if size += len(f.Data); size > change.MaxPolicyBytes {
			return o, fmt.Errorf("%s: more than %d MiB with the files before it", f.Name, change.MaxPolicyBytes>>20)
		}
		parsed, err := policy.ParseAmong(f.Name, []byte(f.Data))
		if err != nil {
			return o, err
		}

		for _, p := range parsed {
			if p.Namespace == policy.DefaultNamespace && policytext.OmitsNamespace(p.Text) {
				p.Namespace = cmp.Or(b.request.Folder.Namespace, p.Namespace)
			}
			editable[p.Key()] = strings.Contains(f.Data, strings.TrimSpace(p.Text)) // an item of a List is no document
			list = append(list, p)
		}
	}

	active := o.Set
	if o.Set, err = active.With(list...); err != nil {
		return o, err
	}
	o.Editable = func(p *policy.Policy) bool { return editable[p.Key()] }

	for _, p := range list {
		if live := active.Find(p.Key()); live != nil && !p.Shadow && !policytext.SameRules(live, &p) {
			b.Notef("%s (%s) differs from the active policy, so applying it changes more than this patch", p.Key(), p.Source)
		}
	}
	return o, nil
}
