package lint

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Duplicate returns the finding for a policy that repeats the one at first ("file:line").
func Duplicate(p *policy.Policy, first string) Finding {
	return findingAt(checkDuplicate, p.Source, p.Key(), fmt.Sprintf("%s repeats the one at %s", p.Key(), first), "remove one copy")
}

// Foreign returns the finding for another engine's policy at source ("file:line").
func Foreign(key policy.Key, source string) Finding {
	return findingAt(checkForeign, source, key, key.String()+" belongs to another engine and was not checked",
		"see bulkhead policy convert")
}

func findingAt(check, source string, key policy.Key, message, fix string) Finding {
	f := Finding{Check: check, Severity: checkOf(check).Severity, Policy: key.String(), Message: message, Fix: fix}
	f.File, f.Line, f.Column = splitPlace(source)
	return f
}

// absenceChecks are the checks that report something as missing from the inventory.
var absenceChecks = []string{checkNothing, checkNobody, checkNoNamespace, checkHostNetwork, checkService, checkPortName}

// discountMissing downgrades findings to notes if an unread object could explain them. A label that differs from a
// known one by one letter is still reported as a likely typo.
func (l *linter) discountMissing() {
	if len(l.options.Unread) == 0 || l.view == nil {
		return
	}
	for i := range l.findings {
		f := &l.findings[i]
		doubtfulTypo := f.Check == checkTypo && !oneLetter(f.Old, f.New)
		if doubtfulTypo || slices.Contains(absenceChecks, f.Check) {
			f.Severity = Note
			f.Message += fmt.Sprintf(" (the inventory may be incomplete; not read: %s)", firstFew(l.options.Unread))
		}
	}
}
