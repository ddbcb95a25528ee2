package story

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// correctionsOfV09 are the results that v0.9.0 has corrected.
var correctionsOfV09 = []*correction{
	{
		since: "v0.9.0", commands: "`protect`, `allow`, `deny`, `undo`, `mode`, `quarantine`, `policy apply`",
		result: "With `-o json` or `-o yaml`, a refused command that printed nothing now prints an object with only the field " +
			"[`refusal`](troubleshooting.md#a-command-exits-with-3). The exit code is still 3.",
	},
	{
		since: "v0.9.0", commands: "`alerts`, `graph`",
		result:   "Daemons send no gossip to the address of a deleted node. A pod that gets this address no longer has calls and alerts on the gossip port.",
		explains: difference.lacksGossip,
	},
	{
		since: "v0.9.0", commands: "`protect`, `mode`, `allow ID`, `deny ID`",
		result:   "If a pod has the address of a deleted node, they ignore the gossip that was meant for that node.",
		leaves:   otherVerdicts,
		explains: difference.decidesGossip,
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "The outage of a node gets no second `daemon-down` alert when the daemon that reported it restarts, or when another one takes over.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "After the answer `nobody` for a port that nodes do not forward, a rule for nodes no longer causes exit code 4 and the advice to deny `world`.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "An answer about a published port no longer decides about calls from the API server, or from nodes that do not forward that port. " +
			"A service waits if enforcing it would block such a call.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "After the answer `nobody` for a node port, a service waits if enforcing it could block a pod that calls that port.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "A run in which one answer revises a policy also begins the narrowing that the answer `narrow` or `remove` asks for. " +
			"The narrowing still waits if that run writes the first policy of another service that it concerns.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			isRevised := func(service string) bool { return slices.Contains(d.current.servicesOf("revise"), service) }
			return d.in("protect") && slices.ContainsFunc(d.current.servicesOf("try-narrow", "narrow"), isRevised) &&
				hasMore(d.current.servicesOf("try-narrow", "narrow"), d.previous.servicesOf("try-narrow", "narrow"))
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "A listed or sent alert no longer advises a `deny` that would exit with 3. Such an alert has `details.undeniable`.",
		explains: func(d difference) bool {
			want, _ := d.texts()
			lacksDeny := strings.HasSuffix(d.subject, ".details.commands[]") && d.got == nil && strings.Contains(want, "bulkhead deny ")
			return lacksDeny && strings.Contains(d.current.stdout, `"undeniable"`)
		},
	},
	{
		since: "v0.9.0", commands: "`policy promote`",
		result: "It moves a list of lookups that `protect` has merged into the replaced policy to `SERVICE-lookups`, instead of dropping it.",
	},
	{
		since: "v0.9.0", commands: "`policy history`, `undo`",
		result: "In Kubernetes, a restarted daemon gives no change the number of an earlier one, and does not list a deletion again after a crash.",
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "In mode `alert`, a scan of the same closed ports on several replicas raises its alert. " +
			"The attempts at the first replica no longer count as calls that have worked.",
	},
	{
		since: "v0.9.0", commands: "`quarantine --lift`",
		result: "A team's command exits with 3, like an administrator's, if the pod stays confined by the quarantine of its service.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "A team can run it for `NAMESPACE/SERVICE` without `--namespace`, as other commands advise. It no longer exits with 3 for that.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			namesNamespace := d.in("protect") && len(d.current.args) > 0 && strings.Contains(d.current.args[0], "/")
			wasForbidden := namesNamespace && strings.Contains(d.previous.stderr, " is forbidden: User ")
			return wasForbidden && (d.exits(exitRefused, 0) || d.exits(exitRefused, exitNotYet))
		},
	},
	{
		since: "v0.9.0", commands: "`allow`, `deny`",
		result: "They no longer list `protect --lookups` among the `commands` for a team, which cannot run it.",
		explains: func(d difference) bool {
			lacksCommand := d.subject == ".commands" && d.got == nil && strings.HasSuffix(string(toJSON(d.want)), ` --lookups"]`)
			return d.in("allow", "deny") && lacksCommand && strings.Contains(d.current.stdout, "only a cluster administrator can run")
		},
	},
	{
		since: "v0.9.0", commands: "`allow`",
		result: "A team's command exits with 0, and lists the call in its effect, if its rule precedes the Deny rule of a GlobalPolicy.",
		explains: func(d difference) bool {
			wasRefused := d.in("allow") && strings.Contains(d.previous.stderr, "which administrators manage, denies it")
			return wasRefused && d.current.code == 0 && (d.exits(exitRefused, 0) || strings.HasPrefix(d.subject, "."))
		},
	},
	{
		since: "v0.9.0", commands: "`allow`",
		result: "For an alert about a lookup, it allows the port of a learned call to that name. It assumes TCP/443 only if there is none.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "It no longer advises a `deny` that would exit with 3, such as for an alias of an allowed name. It advises `review refuse` if the call is recorded.",
		explains: func(d difference) bool {
			want, got := d.texts()
			lacksDeny := strings.Contains(want, "bulkhead deny ") && !strings.Contains(got, "bulkhead deny ")
			isReplaced := strings.Contains(d.subject, ".commands") && (lacksDeny || strings.Contains(got, "review refuse "))
			return d.in("protect") && isReplaced && strings.Contains(d.current.stdout, "would not reliably block it")
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "An alert about a node's calls to its own workloads no longer advises `deny` after the daemon has restarted. That command was refused.",
		explains: func(d difference) bool {
			want, _ := d.texts()
			lacksDeny := strings.HasSuffix(d.subject, ".details.commands[]") && d.got == nil && strings.Contains(want, "bulkhead deny ")
			return lacksDeny && strings.Contains(d.current.stdout, `"byNodeRule"`)
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "A run that begins to try policies or narrower rules does not check whether the services that wait for the next run could be enforced. " +
			"That run lists the calls that would break.",
		explains: func(d difference) bool {
			lacksBlockers := d.subject == ".services[].blockers" && d.got == nil && strings.Contains(string(toJSON(d.want)), `"risk":"breaks"`)
			return d.in("protect") && lacksBlockers && len(d.current.servicesOf("alert", "try-narrow")) > 0 && d.onlyDefersBlockers()
		},
	},
	{
		since: "v0.9.0", commands: "names of services",
		result: "A container of no project and a project's service with the same stored name are [two services](../reference/engines.md#compose-and-swarm). " +
			"The one that starts later gets another name, and does not inherit the other's mode. Run `protect` for it.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "After the answer `nobody` for a published port, it exits with 0 instead of 4, even if a managed API server may call that port.",
		explains: func(d difference) bool {
			answers := d.in("protect") && d.current.isInKubernetes() && strings.Contains(d.current.flag("--answer"), "=nobody")
			return answers && d.previous.waitsForPort() && !d.current.waitsForPort()
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "In a cluster of hosts, the `cause` of an outage has fractions of a second, so two changes within one second each name their own undo.",
	},
	{
		since: "v0.9.0", commands: "previews, `protect`, `policy promote`, `exposure`",
		result: "In Kubernetes, a missing node makes them incomplete only for [the services that it concerns](../reference/cluster.md#what-a-missing-node-holds-back). " +
			"Each of those has its own consequence `incomplete`.",
	},
	{
		since: "v0.9.0", commands: "`graph`, `learn`, `cluster status`",
		result: "Nodes share each call once, so a call names fewer workloads of other nodes, usually four at each end. " +
			"`runs` counts only those, and `entries` counts a block of calls as one.",
	},
	{
		since: "v0.9.0", commands: "the status of a policy",
		result: "`Active` stays true while a node without its pods is missing. The counts of nodes are those of its last write.",
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "A program that was not in the image also raises the high alert on an allowed call. " +
			"A program in a read-only volume, or one that the host has replaced, raises none.",
	},
	{
		since: "v0.9.0", commands: "`deny ID`, `quarantine`",
		result: "During a quarantine, they also list the calls and the clients that only it blocks.",
		explains: func(d difference) bool {
			// A daemon of v0.8.0 that has already seen the annotation lists only the calls of the service to itself.
			addsClient := d.in("quarantine") && d.subject == ".clients[]" && d.want == nil && d.current.isInKubernetes()
			return addsClient && slices.Equal(decodeAs[struct{ Clients []string }](decodeAll(d.previous.stdout)).Clients, d.previous.args)
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "A denied call to a DNS resolver gets `passed` once a change lets it pass, also if other workloads use other resolvers.",
	},
	{
		since: "v0.9.0", commands: "`rules`, `trace`",
		result: "The rules compare a few CIDR blocks directly, and omit the sets that a workload does not need. No verdict changes.",
	},
	{
		since: "v0.9.0", commands: "`flows`, `exposure --since`",
		result: "They have a gap with the reason `restored` for rows that `history.store` has lost.",
	},
	{
		since: "v0.9.0", commands: "Deny rules for `network: dns`",
		result: "They also block queries straight to the pods behind a resolver's Service, which is where a socket load balancer sends all queries. " +
			"To keep a client's DNS working, allow those pods in a policy of an earlier priority.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("deny") && slices.Contains(d.current.args, "dns") && d.losesResolverPod()
		},
	},
	{
		since: "v0.9.0", commands: "verdicts, names of services",
		result: "A label that a container only [inherits from its image](../reference/engines.md#labels-of-images) no longer puts it " +
			"into a project or a service, so it loses their permissions. A service that is named only by its image keeps its name.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return strings.HasPrefix(d.step, "deploy ") && strings.Contains(d.step, " gitlab ") && strings.Contains(d.step, " image=")
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "It also asks the questions `ended` and `runs` if an ended service of a project differs from a running one only by a number or a time.",
	},
	{
		since: "v0.9.0", commands: "`policy generate`, `protect`",
		result: "A generated policy does not keep the mode of an active policy with its name that no longer selects the service.",
	},
	{
		since: "v0.9.0", commands: "`explain`",
		result: "For an outside address, it uses the DNS names that a pod on another node knows. " +
			"A replica whose node does not answer is assumed to know the names of the others.",
		explains: difference.usesRemoteNames,
	},
	{
		since: "v0.9.0", commands: "the emergency switch",
		result: "Without a daemon, a new container of Docker or Nomad waits if its labels put it into a quarantined service, whatever its name is.",
	},
	{
		since: "v0.9.0", commands: "`alerts`, `status`",
		result: "An alert of the kind `unprotected` reports protection that ended without a command, and a new unrestricted service. " +
			"The warning about a renamed service appears at once instead of within five seconds.",
		explains: func(d difference) bool {
			warning, _ := d.added(".warningDetails")["text"].(string)
			warnsSooner := d.in("status") && strings.Contains(warning, "carry the policies over")
			return d.in("alerts") && d.added("")["kind"] == "unprotected" || d.acknowledgesMore("unprotected") || warnsSooner
		},
	},
	{
		since: "v0.9.0", commands: "`alerts show`, `alerts ack`",
		result: "The alert about a renamed service has its own ID. It used to share the ID of that service's alerts about calls.",
		explains: func(d difference) bool {
			if !d.in("alerts show") || d.subject != "[]" || d.got != nil {
				return false
			}
			omitted := decodeAs[listedAlert](d.want)
			return omitted.Kind == "unprotected" && slices.ContainsFunc(d.currentAlerts, func(a listedAlert) bool {
				return a.Kind == omitted.Kind && a.Client.Service == omitted.Client.Service && a.ID != omitted.ID
			})
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "If only the name of a service suggests that it is a run of a job, it asks the question `ended`. It used to skip such a service, or write a policy for it.",
	},
	{
		since: "v0.9.0", commands: "`protect`, `mode`",
		result: "A service is `open` instead of `enforced` if one of its workloads is not isolated, or if its next one would not be.",
	},
	{
		since: "v0.9.0", commands: "`protect`, `bulkhead-cni install`",
		result: "For a start that was not seen, they advise [recreating the containers of Compose](../reference/engines.md#restart-or-recreate) instead of a restart.",
	},
	{
		since: "v0.9.0", commands: "`allow ID`, `deny ID`",
		result: "They decide a held call to a DNS name, instead of exiting with 3.",
		explains: func(d difference) bool {
			return strings.HasPrefix(d.step, "decide-alert ") && strings.HasSuffix(d.step, " held") && d.exits(3, 0)
		},
		leaves: otherVerdicts,
	},
	{
		since: "v0.9.0", commands: "all that ask the daemon",
		result: "They fail after half a minute if [the daemon is frozen](../reference/host.md#a-frozen-daemon), except with `--follow` and `--watch`.",
	},
	{
		since: "v0.9.0", commands: "`exposure`",
		result: "It also lists the built-in permissions of a workload for itself, and of the node's processes for the ports of probes.",
		explains: func(d difference) bool {
			rule := d.added(".services[].permissions")["rule"]
			return d.in("exposure") && (rule == "built-in self" || rule == "built-in probe")
		},
	},
	{
		since: "v0.9.0", commands: "commands that ask all nodes",
		result: "A node that is tainted for removal and does not answer counts as missing while one of its pods is ready.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "The run that first tries a service's policy does not enforce it. Run `protect` again. " +
			"That includes a service with NetworkPolicies that only inherits the mode `alert`, which then becomes its own mode. " +
			"A team and `--out` cannot set that mode, and enforce such a service unless they try another policy.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			tries := d.in("protect") && len(d.current.servicesOf("alert", "shadow", "try-narrow")) > 0
			return tries && hasMore(d.previous.servicesOf("enforce"), d.current.servicesOf("enforce"))
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "The answer to a `wide` question no longer waits for a run that only writes the policies of other services, so its step can come one run earlier.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			answers := d.in("protect") && strings.Contains(d.current.flag("--answer"), "wide:")
			return answers && hasMore(d.current.servicesOf("try-narrow", "revise"), d.previous.servicesOf("try-narrow", "revise"))
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "The `risks` of a narrowing no longer have a general warning about other policy engines. The question names the calls that they would block.",
		explains: func(d difference) bool {
			lost := decodeAs[[]string](d.want)
			if d.subject == ".steps[].risks[]" {
				lost = []string{decodeAs[string](d.want)}
			}
			isWarning := len(lost) == 1 && strings.HasPrefix(lost[0], "if your network plugin also enforces NetworkPolicies")
			return d.in("protect") && strings.HasPrefix(d.subject, ".steps[].risks") && d.got == nil && isWarning
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "In Kubernetes, narrowing a NetworkPolicy also writes the learned calls into [NetworkPolicies](../reference/previews.md#without-bulkhead), such as `SERVICE-calls`.",
		leaves: otherPolicies,
		explains: func(d difference) bool {
			narrows := d.in("protect") && len(d.current.servicesOf("try-narrow", "narrow")) > 0
			if !narrows || !d.current.isInKubernetes() {
				return false
			}
			return strings.HasPrefix(d.subject, ".steps[].policies") && strings.Contains(d.current.stdout, "kind: NetworkPolicy")
		},
	},
	{
		since: "v0.9.0", commands: "`policy history`",
		result: "In Kubernetes, if another tool writes within half a second of a command, its row has that tool in `who`, instead of `kubectl-bulkhead`.",
		explains: func(d difference) bool {
			want, got := d.texts()
			isOfAuthor := d.in("policy history") && d.subject == "[].who" && want == "kubectl-bulkhead" && got == "kubectl"
			return isOfAuthor && !d.current.listsUpdateBy("kubectl")
		},
	},
	{
		since: "v0.9.0", commands: "`mode`, `policy history`",
		result: "In Kubernetes, the field manager of every mode is `bulkhead` instead of `kubectl-bulkhead`, so Flux keeps it.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "A ready service can be enforced one run earlier. It no longer waits while that run begins to try narrower rules for a client in mode `alert`.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			tries := d.in("protect") && len(d.previous.servicesOf("try-narrow")) > 0
			waited := tries && strings.Contains(d.previous.stdout, "would break")
			return waited && hasMore(d.current.servicesOf("enforce"), d.previous.servicesOf("enforce"))
		},
	},
	{
		since: "v0.9.0", commands: "`protect --close-node`",
		result: "It no longer waits for the enforcement of a service that `protect` does not list, such as one that was renamed.",
	},
	{
		since: "v0.9.0", commands: "`protect --close-node`",
		result: "The time for which a service with probes waits excludes the time in which its daemon was down.",
	},
	{
		since: "v0.9.0", commands: "`protect --lookups`",
		result: "The list stays in the policy `SERVICE-lookups` in Kubernetes, and if the service's policy may come from a file. `--out --take-over` also takes that policy over.",
		leaves: otherPolicies,
		explains: func(d difference) bool {
			return d.in("protect") && d.subject == ".steps[].policies[].metadata.name" && d.separatesLookups()
		},
	},
	{
		since: "v0.9.0", commands: "`policy get`, `policy delete`",
		result: "They find `SERVICE-lookups` also if that list was merged into the service's policy.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("policy get", "policy delete") && d.exits(exitError, 0) && strings.HasSuffix(d.previous.subject(), "-lookups")
		},
	},
	{
		since: "v0.9.0", commands: "`policy apply`, `policy delete`",
		result: "Replacing a service's policy by a file without `--prune` keeps what `protect --lookups` or `--close-node` has restricted. Deleting that policy leaves `SERVICE-lookups`.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			if !d.in("policy apply", "policy delete") || d.previous.has("--prune") || d.current.code != 0 {
				return false
			}
			want, got := d.texts()
			isSeparate := strings.HasSuffix(got, "-lookups") || strings.HasSuffix(got, "-node")
			return d.deniesLookup() || d.subject == ".created[]" && want == "" && isSeparate
		},
	},
	{
		since: "v0.9.0", commands: "`policy apply`",
		result: "A file for `SERVICE-lookups` replaces a list that was merged into the service's policy. Both lists used to apply.",
		leaves: otherPolicies,
		explains: func(d difference) bool {
			_, got := d.texts()
			changesMore := d.in("policy apply") && strings.HasSuffix(d.subject, ".changed[]") && d.want == nil
			return changesMore && strings.Contains(d.current.stdout, `"`+got+`-lookups"`)
		},
	},
	{
		since: "v0.9.0", commands: "`mode -n`",
		result: "In Kubernetes, `default` and `enforce` restore the modes of the services that `alert` or `learn` has replaced. If that blocks recorded calls, it needs `--yes`.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.previous.setsNamespace("default", "enforce") && (d.raisesMode() || d.exits(0, exitRefused))
		},
	},
	{
		since: "v0.9.0", commands: "`policy history`",
		result: "In Kubernetes, the `cause` of a change of objects is `kubernetes`, as before v0.8.0. The field `command` has the value of v0.8.0.",
		explains: func(d difference) bool {
			return d.in("policy history") && d.subject == "[].cause" && d.got == "kubernetes"
		},
	},
	{
		since: "v0.9.0", commands: "`review`, `protect`, `alerts`",
		result: "A denied lookup has a `rule` only if a Deny rule covers every port. The commands for it no longer guess the port 443.",
		explains: func(d difference) bool {
			lacksRule := d.in("review", "protect") && strings.HasSuffix(d.subject, "[].rule") && d.got == nil
			return lacksRule && strings.Contains(d.current.stdout, `"lookup"`)
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`, `protect`",
		result: "They suggest no permission for a call that a Deny rule matches, or for an address whose lookup the daemon may have missed. The commands of an incident's first alert decide only the calls of its own client.",
		explains: func(d difference) bool {
			lacksAdvice := d.got == nil && (strings.HasSuffix(d.subject, ".details.commands") || strings.HasSuffix(d.subject, ".fix"))
			return lacksAdvice && (strings.Contains(d.current.stdout, `"deniedByRule"`) || strings.Contains(d.current.stdout, `"nameMissed"`))
		},
	},
	{
		since: "v0.9.0", commands: "`alerts ack`",
		result: "It exits with 0 for the alert about the emergency switch, which stays open until the switch is lifted.",
		explains: func(d difference) bool {
			// The tool of v0.8.0 does not print the field staysOpen, so only its refusal names the alert.
			return d.in("alerts ack") && d.exits(exitRefused, 0) && strings.Contains(d.previous.outcome(), "stays open while the emergency switch is on")
		},
	},
	{
		since: "v0.9.0", commands: "`status`, `alerts`",
		result: "As before v0.8.0, `expiring` lists the quarantines of users, and the alert of one has a response with `quarantineUntil`.",
		explains: func(d difference) bool {
			return d.added("[].details.responses") != nil && strings.Contains(d.current.stdout, `"quarantineUntil"`)
		},
	},
	{
		since: "v0.9.0", commands: "selectors, modes",
		result: "They match a CI job, a hook or a workflow by the name that any release gave to its service, on every node.",
	},
	{
		since: "v0.9.0", commands: "`quarantine`, `explain`",
		result: "Peers in mode `enforce` deny a quarantined workload too, by the rule `built-in quarantine`, and a Service's calls go to its other replicas. " +
			"Lifting a service also lifts its ended pods.",
		explains: func(d difference) bool { return d.in("alerts", "alerts show") && d.addsQuarantineAlert() },
	},
	{
		since: "v0.9.0", commands: "`allow`, `deny`, `review`",
		result: "Deciding a call no longer acknowledges an alert that has a quarantine, and so does not end that. With the ID of such an alert, " +
			"`allow`, `deny` and `alerts ack` ask on a terminal; pass `--yes`. The ID of one client does not end the quarantine of its incident.",
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "After a scan is acknowledged, any other call or scan of its client opens an alert with a new ID. " +
			"A call that a quarantine blocks has no `cause`, and no advice to undo a change. An alert does not advise an `undo` that would be refused.",
		explains: func(d difference) bool {
			return d.in("alerts", "alerts show") && d.movesCalls(listedAlert.callsQuarantinedIn)
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`, `protect`",
		result: "They do not advise `quarantine` for an alert whose workloads have ended.",
		explains: func(d difference) bool {
			want, _ := d.want.([]any)
			lacksOnlyCommand := strings.HasSuffix(d.subject, ".details.commands") && d.got == nil && len(want) == 1
			return d.in("alerts", "alerts show") && lacksOnlyCommand && slices.ContainsFunc(d.currentAlerts, func(a listedAlert) bool {
				return strings.HasSuffix(fmt.Sprint(want[0]), "bulkhead quarantine "+a.ownID()) && !a.hasClientAmong(d.pods)
			})
		},
	},
	{
		since: "v0.9.0", commands: "`alerts`",
		result: "A quarantine no longer removes `passed` from the calls that policy has allowed since their denial. " +
			"If all calls of a client's alert have it, those that the quarantine blocks open an alert with a new ID.",
		explains: func(d difference) bool {
			return d.in("alerts", "alerts show") && d.movesCalls(listedAlert.callsOfLaterEpisode)
		},
	},
	{
		since: "v0.9.0", commands: "`protect`, `review`",
		result: "They omit the blocked calls of an acknowledged alert until those occur again; `review --all` lists them. " +
			"For a call that belongs to an attack, `deny` precedes `allow`.",
		explains: func(d difference) bool {
			isReview := d.in("review") && !d.previous.has("--all")
			return d.in("protect") && d.omitsAcknowledged(".denials") || isReview && d.omitsAcknowledged(".denied", ".lookups")
		},
	},
	{
		since: "v0.9.0", commands: "`bulkheadd`",
		result: "If its configuration file has become empty, it keeps the last valid configuration and raises an alert. To select the defaults, write `{}` or remove the file.",
	},
	{
		since: "v0.9.0", commands: "failure policy `auto`",
		result: "While nothing is enforced, containers also start without the daemon after a quiet host has rebooted.",
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "It no longer asks the question `wide` about an open direction that `narrow` cannot restrict, such as that of a service without calls. " +
			"An answer in `--answer` has the same result as before.",
		leaves:   otherPolicies, // without the answer keep; if narrow had an effect, the verdicts differ
		explains: difference.omitsOpenDirection,
	},
	{
		since: "v0.9.0", commands: "`protect`, `review`",
		result: "After you deny a DNS name, a learned call to its alias, its target or its address is [held](../reference/learning.md#held-calls), " +
			"and `protect` waits for your decision. It used to get a rule, which allowed the denied call too. " +
			"An older daemon may raise an alert for this hold, and keeps it after an `undo` until you decide the call.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("protect", "review") && strings.Contains(d.current.stdout, "a rule for it would also allow a denied call to the same host")
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "A learned call to a name gets no rule while the lookup of that name is blocked, until you allow the call. " +
			"The rule used to allow the lookup again.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.in("protect") && withheldName.MatchString(d.current.stdout) && !withheldName.MatchString(d.previous.stdout)
		},
	},
	{
		since: "v0.9.0", commands: "`protect`, `exposure`, `mode`, previews",
		result: "A team's commands include the running services that have no recorded call, and each has a ServiceGraph. " +
			"`protect` used to report success while such a service was open.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			return d.current.command != nil && d.previous.command != nil && slices.ContainsFunc(d.silent, func(id string) bool {
				return mentions(d.current.stdout, id) && !mentions(d.previous.stdout, id)
			})
		},
	},
	{
		since: "v0.9.0", commands: "`protect`",
		result: "For a team, as for an administrator, a service waits if a list of its namespace would begin to block a recorded lookup. " +
			"Allow or deny that lookup.",
		leaves: otherVerdicts,
		explains: func(d difference) bool {
			breaksLookup := func(raw json.RawMessage) bool {
				return decodeAs[object](raw)["risk"] == "breaks" && strings.Contains(string(raw), " lookup\"")
			}
			waits := func(s listedService) bool {
				return slices.Contains(d.previous.servicesOf("enforce"), s.name()) && slices.ContainsFunc(s.Blockers, breaksLookup)
			}
			return d.in("protect") && d.current.command != nil && slices.ContainsFunc(d.current.listed(), waits)
		},
	},
	{
		since: "v0.9.0", commands: "`policy apply`, `policy simulate`, `undo`",
		result: "For a team, `risks` and `consequences` include the recorded lookups that a list of its namespace would begin to block.",
		explains: func(d difference) bool {
			got := string(toJSON(d.got))
			isRisk := strings.Contains(d.subject, ".risks") && strings.Contains(got, ", which would get NXDOMAIN")
			return d.want == nil && (isRisk || strings.Contains(d.subject, ".consequences") && strings.Contains(got, `"breaks-lookup"`))
		},
	},
}

// withheldName matches the note about a generated rule for a DNS name that was left out.
var withheldName = regexp.MustCompile(`\.example \S+ gets no rule, because the active policies deny it`)

// omitsOpenDirection reports whether protect lacks questions that were only about open directions, or the run that
// answered them without narrowing anything.
func (d difference) omitsOpenDirection() bool {
	if !d.in("protect") || d.current.command == nil {
		return false
	}
	omitted := filter(d.previous.Questions, func(q question) bool {
		return !slices.ContainsFunc(d.current.Questions, func(asked question) bool { return asked.ID == q.ID })
	})
	isOther := func(q question) bool {
		inEarlierWords := strings.Contains(q.Text, "Narrow it? No policy isolates its ") // those of v0.7.0
		return !inEarlierWords && !strings.HasPrefix(q.Text, "No policy restricts the calls ")
	}
	if len(omitted) == 0 || slices.ContainsFunc(omitted, isOther) {
		return false
	}

	if d.subject == ofCommands {
		return len(d.previous.servicesOf("try-narrow", "narrow")) == 0
	}
	isAnswered := slices.ContainsFunc(omitted, func(q question) bool { return q.Answer != "" })
	return (d.subject == ".questions" || d.subject == ".questions[]") && d.got == nil && !isAnswered
}

// usesRemoteNames reports whether explain allows an address that it denied, and has a further note, which lists its names.
func (d difference) usesRemoteNames() bool {
	if !d.in("explain") || !d.exits(exitRefused, 0) {
		return false
	}
	var previous, current explanation
	if json.Unmarshal([]byte(d.previous.stdout), &previous) != nil || json.Unmarshal([]byte(d.current.stdout), &current) != nil {
		return false
	}
	_, err := netip.ParseAddr(current.Server)
	return err == nil && len(current.Notes) > len(previous.Notes)
}
