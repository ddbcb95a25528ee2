package patch

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Folder is the policies of some files.
type Folder struct {
	Policies []policy.Policy
	editable map[policy.Key]bool
}

// ParseFolder parses files, and gives the policies that name no namespace that of the folder.
func ParseFolder(files *api.Folder) (*Folder, error) {
	out := &Folder{editable: map[policy.Key]bool{}}
	for _, f := range files.Files {
		parsed, err := policy.ParseAmong(f.Name, []byte(f.Data))
		if err != nil {
			return nil, err
		}
		lines := strings.Split(strings.TrimPrefix(f.Data, "\ufeff"), "\n")
		for _, p := range parsed {
			if p.Namespace == policy.DefaultNamespace && policytext.OmitsNamespace(p.Text) {
				p.Namespace = cmp.Or(files.Namespace, p.Namespace)
			}
			out.editable[p.Key()] = isDocument(&p, lines)
			out.Policies = append(out.Policies, p)
		}
	}
	return out, nil
}

// isDocument reports whether the text of a policy begins one of a file's lines, unlike that of an item of a List. It
// searches only around the policy's position, because a file may have thousands of policies.
func isDocument(p *policy.Policy, lines []string) bool {
	text := strings.TrimRight(p.Text, "\n")
	height := strings.Count(text, "\n") + 1
	_, line, _ := manifest.CutSource(p.Source)
	end := min(line+height, len(lines))
	around := lines[min(max(line-height, 0), end):end]
	return strings.Contains("\n"+strings.Join(around, "\n"), "\n"+text)
}

// Editable reports whether a policy is a document of the folder. No other policy may be copied into it, because the copy
// would compete with its source.
func (f *Folder) Editable(key policy.Key) bool { return f.editable[key] }

// Options returns the options of a writer that edits only the folder, for a caller without a state. set includes the
// folder's policies, and all workloads count as enforced.
func (f *Folder) Options(view *identity.View, set *policy.Set, now time.Time) permit.Options {
	editable := func(p *policy.Policy) bool {
		return f.Editable(p.Key()) && !strings.HasPrefix(p.Source, "-:") // standard input has replaced it
	}
	return permit.Options{View: view, Set: set, Now: now, Editable: editable}
}

// inFolder returns the options for a patch to the files of a folder. They will replace the active policies once they are
// applied.
func (b *Builder) inFolder(o permit.Options) (permit.Options, error) {
	size := 0
	for _, f := range b.request.Folder.Files {
		size += len(f.Data)
		if size > change.MaxPolicyBytes {
			return o, fmt.Errorf("%s: more than %d MiB with the files before it", f.Name, change.MaxPolicyBytes>>20)
		}
	}
	folder, err := ParseFolder(b.request.Folder)
	if err != nil {
		return o, err
	}

	active := o.Set
	if o.Set, err = active.With(folder.Policies...); err != nil {
		return o, err
	}
	o.Editable = func(p *policy.Policy) bool { return folder.Editable(p.Key()) }
	o.ForFolder = true

	for _, p := range folder.Policies {
		if live := active.Find(p.Key()); live != nil && !p.Shadow && !policytext.SameRules(live, &p) {
			b.Notef("%s (%s) differs from the active policy, so applying it changes more than this patch", p.Key(), p.Source)
		}
	}
	return o, nil
}
