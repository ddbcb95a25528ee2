package story

import (
	"slices"
	"strings"
)

// correctionsOfV08 are the results that v0.8.0 has corrected.
var correctionsOfV08 = []*correction{
	{
		since: "v0.8.0", commands: "`allow`, `deny`",
		result:   "They exit with 4 if the decision is recorded, but [policy does not follow it yet](../reference/previews.md#where-a-rule-is-written).",
		explains: func(d difference) bool { return d.in("allow", "deny") && d.exits(0, exitNotYet) },
	},
	{
		since: "v0.8.0", commands: "`allow`, `protect`",
		result: "A rule for a client without a policy goes into `CLIENT-allowed` instead of `CLIENT-to-SERVER`, and one for such a server into `SERVER-allowed` instead of `SERVER-from-CLIENT`.",
		leaves: otherPolicies,
		explains: func(d difference) bool {
			want, got := d.texts()
			owner, isJoined := strings.CutSuffix(got, "-allowed")
			wasPair := strings.HasPrefix(want, owner+"-to-") || strings.HasPrefix(want, owner+"-from-")
			return d.in("allow", "alerts allow", "protect") && strings.HasSuffix(d.subject, ".name") && isJoined && wasPair
		},
	},
	{
		since: "v0.8.0", commands: "`undo --out`",
		result: "Without a number, it exits with 3 while the folder has new rules, or removals by `--out`, that are not applied.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("undo") && d.previous.has("--out") && len(d.previous.args) == 0 && d.exits(0, exitRefused)
		},
	},
	{
		since: "v0.8.0", commands: "`adopt --all`, `doctor`",
		result: "They cover all nodes, and fail if a node with workloads does not answer.",
	},
	{
		since: "v0.8.0", commands: "`protect`",
		result: "It exits with 4 if another rule defeats an answer, or a step has an unintended [consequence](../reference/previews.md#consequences).",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			isDefeated := func(w wait) bool { return w.Answer != "" }
			return d.in("protect") && d.exits(0, exitNotYet) && slices.ContainsFunc(d.current.Waits, isDefeated)
		},
	},
	{
		since: "v0.8.0", commands: "`protect`",
		result:   "A service waits for an answer to the new [questions](protect.md#questions) `ports`, `remote-ports` and `runs`, and every run exits with 4 until then. Pass `--answer`.",
		leaves:   otherVerdicts,
		explains: func(d difference) bool { return d.in("protect") && d.current.asks("ports", "remote-ports", "runs") },
	},
	{
		since: "v0.8.0", commands: "`protect`",
		result: "It asks about `unidentified` clients. Without an answer, a script allows their addresses as before.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			id, _ := d.added(".questions")["id"].(string)
			return d.in("protect") && (strings.HasPrefix(id, "unidentified:") || strings.Contains(d.current.flag("--answer"), "unidentified:"))
		},
	},
	{
		since: "v0.8.0", commands: "`protect`",
		result:   "The policy of a webhook also admits the konnectivity agents through which the API server can call it.",
		leaves:   otherPolicies,
		explains: func(d difference) bool { return d.added(".steps[].rules")["reason"] == "api-server-agent" },
	},
	{
		since: "v0.8.0", commands: "`protect`",
		result: "The steps of one confirmation are one change, so later changes have lower numbers.",
		explains: func(d difference) bool {
			want, _ := d.want.(float64)
			got, _ := d.got.(float64)
			isNumber := strings.HasSuffix(d.subject, ".change") || strings.HasSuffix(d.subject, ".generation")
			return isNumber && got > 0 && got < want
		},
	},
	{
		since: "v0.8.0", commands: "`protect --out`",
		result: "The answer `narrow` isolates the open directions of a service, even while its wide policy is outside the folder and waits.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("protect") && d.previous.has("--out") && len(d.previous.Steps) == 0 && d.added(".steps")["action"] == "narrow"
		},
	},
	{
		since: "v0.8.0", commands: "`protect --trial`",
		result: "Any client may call a new service during its trial, if that service has no policy of its own.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			meta, _ := d.added(".steps[].policies")["metadata"].(object)
			name, _ := meta["name"].(string)
			return d.in("protect") && strings.HasPrefix(name, "trial-") && strings.HasSuffix(name, "-server")
		},
	},
	{
		since: "v0.8.0", commands: "`protect --lookups`",
		result: "On a host, it merges the list into a policy that only commands have written, instead of keeping `SERVICE-lookups`.",
		leaves: otherPolicies,
		explains: func(d difference) bool {
			want, got := d.texts()
			return d.in("protect") && d.subject == ".steps[].policies[].metadata.name" && want == got+"-lookups" && !d.current.isInKubernetes()
		},
	},
	{
		since: "v0.8.0", commands: "`alerts quarantine`",
		result:   "The quarantine also blocks DNS lookups.",
		explains: func(d difference) bool { return d.in("alerts quarantine") && d.deniesLookup() },
	},
	{
		since: "v0.8.0", commands: "`mode -n`",
		result: "In Kubernetes, `alert` and `learn` also open the services that have a mode of their own.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.previous.setsNamespace("alert", "learn") && d.subject == ofMode && d.got == d.previous.mode()
		},
		isEndedBy: func(corrected, next outcome) bool {
			project := corrected.commands[0].project()
			return slices.ContainsFunc(next.commands, func(c typedCommand) bool { return c.setsNamespace("default") && c.project() == project })
		},
	},
	{
		since: "v0.8.0", commands: "`mode -n`",
		result: "Its `warnings` no longer name the services that have a mode of their own, because it opens those too.",
		explains: func(d difference) bool {
			return d.previous.setsNamespace("alert", "learn") && d.subject == ".warnings" && strings.Contains(d.previous.stdout, "has its own mode")
		},
	},
	{
		since: "v0.8.0", commands: "`policy history`",
		result: "In Kubernetes, the objects that one command has written are always one row with its user, however soon the next command follows.",
		explains: func(d difference) bool {
			isAboutRows := slices.Contains([]string{"[]", "[].created", "[].changed", "[].removed", "[].modes", "[].who"}, d.subject)
			return d.in("policy history") && isAboutRows && d.regroupsRows()
		},
	},
	{
		since: "v0.8.0", commands: "`policy generate`, lists",
		result: "The jobs of a CI runner are [one service](../reference/modes.md#services) with a new name, such as `gitlab-project-42-build`.",
		explains: func(d difference) bool {
			want, got := d.texts()
			return d.isOfJSON() && strings.Contains(want, "runner-project-") && strings.Contains(got, "gitlab-project-")
		},
	},
	{
		since: "v0.8.0", commands: "`policy simulate`",
		result: "It checks [the order of a commit](../reference/policy-tools.md#the-order-of-a-commit), and a gap fails `--strict`. Argo CD applies the rules that `--out` writes before the workloads.",
		explains: func(d difference) bool {
			return strings.HasPrefix(d.step, "sync-release ") && d.subject == ofPackets && d.got == true
		},
	},
	{
		since: "v0.8.0", commands: "previews",
		result: "If only some outside clients of a port break, they name those addresses instead of `world`.",
		explains: func(d difference) bool {
			_, got := d.texts()
			return strings.HasSuffix(d.subject, ".breaks[].client") && d.want == "world" && got != "" && !isService(got)
		},
	},
	{
		since: "v0.8.0", commands: "`alerts`",
		result: "It lists an alert of the kind `emergency` while the emergency switch is on.",
		explains: func(d difference) bool {
			return d.in("alerts") && d.added("")["kind"] == "emergency" || d.acknowledgesMore("emergency")
		},
	},
	{
		since: "v0.8.0", commands: "`alerts`",
		result: "The emergency switch no longer makes services learn their baselines again, so a new call raises a `new-edge` alert.",
		explains: func(d difference) bool {
			a := decodeAs[listedAlert](d.added(""))
			return d.in("alerts", "alerts show") && a.Kind == "new-edge" && d.wasSwitchOn(a.First)
		},
	},
	{
		since: "v0.8.0", commands: "`alerts`",
		result: "The alert about a scan during learning has the `ip` of its client, which was empty.",
		explains: func(d difference) bool {
			return d.in("alerts", "alerts show") && d.subject == "[].client.ip" && d.want == "" && strings.Contains(d.previous.stdout, `"port-scan"`)
		},
	},
	{
		since: "v0.8.0", commands: "`flows`",
		result:   "It lists denied DNS lookups, whose `event` and `protocol` are `lookup`.",
		explains: func(d difference) bool { return d.in("flows") && d.added("")["protocol"] == "lookup" },
	},
	{
		since: "v0.8.0", commands: "`flows`",
		result: "Without `--since` and `--until`, a repeated denial has its own time and is the newest row.",
	},
}
