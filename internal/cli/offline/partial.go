package offline

import (
	"errors"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/migrate"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

// ParseValid is like [Parse], but skips invalid files and returns the rest along with the errors.
// The input is nil only if valid files contradict each other.
func ParseValid(files []api.File) (*Input, error) {
	in, err := parse(files)
	if in != nil {
		return in, err
	}
	var valid []api.File
	var skipped []string
	for _, f := range files {
		if alone, _ := parse([]api.File{f}); alone != nil {
			valid = append(valid, f)
		} else {
			skipped = append(skipped, f.Name)
		}
	}
	in, validErr := parse(valid)
	if in != nil {
		in.Skipped = skipped
	}
	return in, join([]error{err, validErr})
}

// deduplicate keeps the first policy of each key. A later one is a finding if it is identical, and otherwise an error.
func deduplicate(all []policy.Policy) (unique []policy.Policy, duplicates []lint.Finding, conflicts error) {
	type ref struct {
		policy.Key
		shadow bool
	}
	content := func(p *policy.Policy) []any { return []any{p.Spec, p.Labels, p.Annotations} }
	seen := map[ref]*policy.Policy{}
	var errs []error
	for i := range all {
		p := &all[i]
		switch first := seen[ref{p.Key(), p.Shadow}]; {
		case first == nil:
			seen[ref{p.Key(), p.Shadow}] = p
			unique = append(unique, *p)
		case reflect.DeepEqual(content(first), content(p)):
			duplicates = append(duplicates, lint.Duplicate(p, first.Source))
		default:
			file, line, _ := manifest.CutSource(p.Source)
			errs = append(errs, manifest.Errorf(file, line, 0, "%s is defined already at %s, with different content",
				p.Key(), first.Source))
		}
	}
	return unique, duplicates, errors.Join(errs...)
}

// Foreign returns the number of objects that belong to other policy engines.
func (o *Input) Foreign() int {
	n := 0
	for _, u := range o.Inventory.Unread {
		if migrate.IsForeign(u.Group, u.Kind) {
			n += u.Count
		}
	}
	return n
}

// configurationKind matches custom resources that configure something and create no pods.
var configurationKind = regexp.MustCompile(
	`(Monitor|Rule|Route|Secret|SecretStore|Certificate|Issuer|Class|Binding|Repository|Middleware|VirtualService)$`)

// Unread names the skipped files and the kinds of custom resources, from which operators may create pods.
func (o *Input) Unread() []string {
	out := slices.Clone(o.Skipped)
	for _, u := range o.Inventory.Unread {
		if u.Policy || migrate.IsForeign(u.Group, u.Kind) || configurationKind.MatchString(u.Kind) {
			continue
		}
		custom := strings.Contains(u.Group, ".") && !strings.HasSuffix(u.Group, ".k8s.io")
		if custom || u.Kind == "Gateway" {
			out = append(out, u.Kind)
		}
	}
	return out
}
