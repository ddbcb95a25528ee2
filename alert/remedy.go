package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxListedSubjects limits the subjects that a suggested command lists. It equals the maximum number of
// edges that an alert's reason names.
const maxListedSubjects = maxNamed + 1

// remedy is the typed form of [Alert.Advice]. Its commands have no arguments yet, because the ID and the subjects of an
// alert change while events are aggregated.
type remedy struct {
	obstacle string // why "bulkhead deny" cannot stop the call; it precedes intro

	intro string // the text before the commands
	allow bool   // suggest "bulkhead allow"
	show  bool   // suggest "bulkhead alerts show" instead
	block bool   // suggest "bulkhead deny" as the alternative
	outro string // the text after the commands
}

// decisions returns the commands that allow and deny an alert. They name the subjects, so that they do not affect events
// that are added to the alert later. If there are too many subjects to list, both are the command that shows them.
func decisions(id string, subjects []string) (allow, deny command.Command) {
	if len(subjects) > maxListedSubjects {
		return command.ShowAlert(id), command.ShowAlert(id)
	}
	return command.AllowAlert(id, subjects...), command.DenyAlert(id, subjects...)
}

// format returns the advice.
func (r remedy) format(id string, subjects []string) string {
	allow, deny := decisions(id, subjects)
	text := r.intro
	if r.obstacle != "" {
		text = r.obstacle + "; " + text
	}
	if r.allow {
		text += allow.String()
	}
	if r.show {
		text += command.ShowAlert(id).String()
	}
	if r.block {
		text += "; if not: " + deny.String()
	}
	return text + r.outro
}

// setRemedy sets the advice of an alert that is not yet deduplicated.
func (a *Alert) setRemedy(r remedy) {
	a.remedy = r
	a.Advice = r.format(a.ownID(), nil)
}

// firstRemedy returns the remedy for the first event of the alert, whose ID is id.
func (a *Alert) firstRemedy(id string) remedy {
	if a.remedy != (remedy{}) {
		return a.remedy
	}
	return legacyRemedy(a.Advice, id)
}

// currentRemedy returns the remedy that covers all edges of the alert. For an outage, it does not suggest blocking the
// traffic.
func (a *Alert) currentRemedy() remedy {
	if !a.allowable() {
		return a.firstRemedy(a.ID)
	}
	if a.OnlyQuarantined() {
		return remedy{intro: quarantineAdvice()}
	}
	edges := a.Details.Edges
	currentEdges := len(a.Details.offered())
	obstacle := a.obstacle()
	block := !a.isOutage() && obstacle == ""
	fix := cmp.Or(a.Fix, legacyFix(a.Advice))
	anyRuled := slices.ContainsFunc(a.Details.current(), func(e Edge) bool { return e.DeniedByRule })
	noneOffered := len(edges) > 0 && currentEdges == 0
	switch {
	case onlyPrograms(a.Details.decidable()):
		return a.programRemedy()
	case noneOffered && !anyRuled:
		return remedy{intro: missedNameAdvice}
	case noneOffered && len(edges) == 1 && fix == "" && !a.firstRemedy(a.ID).allow: // that advice names the rule
		return a.firstRemedy(a.ID)
	case noneOffered:
		return remedy{intro: "if this is expected, first narrow the Deny rules that block it"}
	case currentEdges > maxListedSubjects, anyRuled && aggregatesSeveral(edges):
		return remedy{intro: "to check them, and allow the expected ones: ", show: true}
	case currentEdges > 1:
		return remedy{obstacle: obstacle, intro: "if these are expected: ", allow: true, block: block}
	case aggregatesSeveral(edges), a.Details.Undeniable:
		return remedy{obstacle: obstacle, intro: "if this is expected: ", allow: true, block: block}
	case fix != "":
		return remedy{intro: "if this is expected: ", allow: true, outro: ", or " + fix}
	case a.Advice == quarantineAdvice(), a.Advice == legacyQuarantineAdvice: // since its first event, the quarantine has ended, and policy denies the call
		return remedy{intro: "if this is expected: ", allow: true, block: block}
	}
	return a.firstRemedy(a.ID)
}

// missedNameAdvice is for a call to an address whose name may be unknown. A rule for the address would stop working when
// the name gets another one, and would allow whoever has the address then.
const missedNameAdvice = "the client may have looked this address up while the daemon was down, so its name is not known; " +
	"restart the client, or wait until it looks the name up again; if policy still denies the call then, the alert says what to allow"

// currentCommands returns the commands of [Alert.currentAdvice] that are about the alert itself.
func (a *Alert) currentCommands() (out []string) {
	if a.lookupSubject() != "" {
		if !slices.ContainsFunc(a.Details.Advice, func(x advice.Advice) bool { return x.Purpose == advice.Allow }) {
			return nil
		}
		return command.Collect(nil, command.Allow(a.lookup()))
	}

	r := a.currentRemedy()
	allow, deny := decisions(a.ID, a.firstChoice())
	if r.allow {
		out = command.Collect(out, allow)
	}
	if r.show {
		out = command.Collect(out, command.ShowAlert(a.ID))
	}
	if r.block {
		out = command.Collect(out, deny)
	}
	return out
}

// currentAdvice returns the advice for delivery. It begins with the change that denied the connections, if there is one.
func (a *Alert) currentAdvice() string {
	text := a.currentRemedy().format(a.ID, a.shownSubjects(a.firstChoice()))
	if job := a.Client.RunOf; job != "" && !strings.Contains(text, directory.RunAdvice(job)) { // a decoded alert has it
		text = directory.RunWarning("the client", job) + "; " + text
	}
	affected, change := a.Details.latestChange()
	if affected == 0 {
		return text
	}
	began := "passed until"
	if a.Verdict != policy.Deny { // the connection is only reported, not blocked
		began = "reported since"
	}
	if affected == len(a.Details.current()) {
		return fmt.Sprintf("%s %s; %s", began, change, text)
	}
	return fmt.Sprintf("%d of them %s %s; %s", affected, began, change, text)
}
