package cli

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Explain prints a verdict and the rules behind it for both endpoints. For a denial, it returns an error that sets
// the exit code.
func (env *Env) Explain(x api.Explanation, port string) error {
	err := env.Print(x, func() { env.printExplanation(x, port) })
	if x.Verdict == "deny" {
		return ExitWith(ExitRefused)
	}
	return err
}

func (env *Env) printExplanation(x api.Explanation, port string) {
	verdict := env.Colorize(x.Verdict) + OnDenyText(x.Verdict, x.OnDeny)
	if x.Unconfirmed {
		verdict = "unknown; " + env.Colorize(x.Verdict) + " once the rules are confirmed"
	}
	if x.Partial {
		verdict = "unknown; " + env.Colorize(x.Verdict) + " by the policies that you can read"
	}
	for _, e := range x.OtherEngines {
		if e.Assumed {
			verdict += ", but " + e.Name + " may deny it"
		} else {
			verdict += ", but " + e.Name + " denies it"
		}
	}
	fmt.Fprintf(env.Out, "%s → %s %s: %s\n", env.Show(x.Client), env.Show(x.Server), port, verdict)
	unprotected := x.Egress.Protection.Status == api.ProtectionNone || x.Ingress.Protection.Status == api.ProtectionNone
	if x.Policy != x.Verdict && unprotected {
		fmt.Fprintf(env.Out, "the policy verdict is %s, but a workload without rules denies nothing\n", env.Colorize(x.Policy))
	} else if x.Policy != x.Verdict {
		fmt.Fprintf(env.Out, "the policy verdict is %s; the services' modes change it to %s\n",
			env.Colorize(x.Policy), env.Colorize(x.Verdict))
	}
	env.printSide("egress", x.Egress)
	if port != api.ProtocolLookup {
		env.printSide("ingress", x.Ingress)
	}
	switch s := x.Seen; {
	case port == api.ProtocolLookup: // lookups are not counted
	case x.Egress.Mode == "" && x.Ingress.Mode == "": // the verdict was computed from files, so no traffic was observed
	case s == nil:
		fmt.Fprintf(env.Out, "seen     never\n")
	default:
		fmt.Fprintf(env.Out, "seen     x%d, last %s ago, denied %d\n", s.Count, Age(s.Last), s.Denied)
	}
	for _, n := range x.Notes {
		fmt.Fprintf(env.Out, "note     %s\n", n)
	}
	if x.Remedy != "" {
		fmt.Fprintf(env.Out, "to allow it, run: %s\n", x.Remedy)
	}
}

// OnDenyText returns the suffix that distinguishes a rejected connection from a dropped one.
func OnDenyText(verdict, onDeny string) string {
	switch {
	case verdict != "deny" || onDeny == "":
		return ""
	case onDeny == "reject":
		return ", rejected"
	}
	return ", dropped"
}

func (env *Env) printSide(name string, s api.ExplainSide) {
	fmt.Fprintf(env.Out, "%-7s  %s%s: %s", name, env.Colorize(s.Verdict), OnDenyText(s.Verdict, s.OnDeny), s.Reason)
	var details []string
	if s.Workload != "" {
		details = append(details, s.Workload)
	}
	if s.Mode != "" {
		details = append(details, "mode "+env.Colorize(s.Mode))
	}
	if s.Rule != "" {
		details = append(details, "rule "+s.Rule)
	}
	if len(s.Policies) > 0 {
		details = append(details, "selected by "+strings.Join(s.Policies, ", "))
	}
	if len(details) > 0 {
		fmt.Fprintf(env.Out, " (%s)", strings.Join(details, "; "))
	}
	fmt.Fprintln(env.Out)
	for _, r := range s.Rules {
		at := ""
		if r.Source != "" {
			at = " (" + r.Source + ")"
		}
		fmt.Fprintf(env.Out, "         %-7s  %s%s %s\n", r.Match, r.Rule, at, r.Why)
	}
	if f := s.Fix; f != nil {
		fmt.Fprintf(env.Out, "         to allow it: %s\n", f.Text)
		for line := range strings.Lines(f.YAML) {
			fmt.Fprintf(env.Out, "           %s\n", strings.TrimSuffix(line, "\n"))
		}
	}
}
