package probe

import (
	"cmp"
	"context"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const reportIt = "if that shows nothing, report it with the output of -o json"

func fail(text, remedy string) *Finding { return &Finding{State: stateFail, Text: text, Do: remedy} }
func warn(text, remedy string) *Finding { return &Finding{State: stateWarn, Text: text, Do: remedy} }

// diagnoseDaemons names the first node whose daemon is missing or not ready, or returns nil. The calls alone do
// not reliably reveal that the CNI plugin is not chained, because the daemon may find a new pod before it sends anything.
func (d *deployment) diagnoseDaemons(ctx context.Context) (*Finding, error) {
	for _, n := range d.nodes {
		runs, ready, err := d.Cluster.DaemonOn(ctx, n.name)
		switch {
		case err != nil:
			return nil, err
		case !runs:
			return fail("no daemon runs on "+n.name+", so pods of the probe run without rules",
				"check the daemon's pod there, and the chart values nodeSelector, affinity and tolerations"), nil
		case !ready:
			return fail("the daemon on "+n.name+" is not ready; unless the CNI plugin is chained there, a new pod sends before it has rules",
				"kubectl "+command.Doctor(n.name).String()+" shows the cause"), nil
		}
	}
	return nil, nil
}

// diagnose names the cause of an unexpected result, or returns nil.
func diagnose(t *pathTest) *Finding {
	switch {
	case t.settled():
		return nil
	case t.phase == control:
		return blockedControl(t)
	case t.unknown != nil:
		return fail("the daemon cannot explain the connections of the probe's pods",
			"kubectl bulkhead doctor; the first error was: "+t.unknown.Error())
	case !t.enforced():
		return fail("the namespace's label does not set enforce mode",
			"kubectl bulkhead status shows an emergency switch, stored modes and an unreachable API server")
	case t.hasEnd(api.ProtectionNone):
		return fail("pods of the probe run without rules",
			"kubectl bulkhead doctor shows nodes without a daemon or without the CNI plugin")
	case t.hasEnd(api.ProtectionUnconfirmed):
		return fail("a node has not confirmed the rules of the probe's pods",
			"kubectl bulkhead status shows nodes that are down, cut off or behind")
	case t.explainedAsPassing() != t.passes(t.phase):
		return otherVerdict(t)
	case t.passed():
		return leak(t)
	}
	return drop(t)
}

// hasEnd reports whether the client or the server has a protection status.
func (t *pathTest) hasEnd(status string) bool {
	return t.explained.Egress.Protection.Status == status || t.explained.Ingress.Protection.Status == status
}

// blockedControl explains a path that does not work without enforcement.
func blockedControl(t *pathTest) *Finding {
	switch {
	case t.unknown == nil && !t.explainedAsPassing():
		return fail("Bulkhead enforces the namespace although its label sets learn mode",
			"kubectl bulkhead mode -A shows the modes that override labels")
	case t.kind == direct:
		return fail("another engine or the network blocks connections between pods while Bulkhead enforces nothing",
			"allow the traffic within namespaces with the label bulkhead.dev/probe in that engine, and check the firewalls between the nodes")
	}
	return warn("not verified: another engine or the network blocks these paths while Bulkhead enforces nothing",
		"nothing, if the cluster does not offer them; otherwise check the other engine, kube-proxy and the firewalls between the nodes")
}

// otherVerdict explains a verdict of the daemon that the probe's policies would not give.
func otherVerdict(t *pathTest) *Finding {
	side := t.explained.Ingress
	if !t.phase.egress || t.explained.Egress.Verdict == "deny" {
		side = t.explained.Egress
	}
	switch {
	case t.passed() != t.explainedAsPassing():
		return fail("explain disagrees with the packets", "kubectl bulkhead status shows nodes that are behind; "+reportIt)
	case t.kind == deniedLookup:
		return warn("not verified: the lookups of the probe's pods are not restricted",
			"kubectl bulkhead status shows nodes that cannot filter lookups; check also for a cluster-wide policy that allows all names")
	case t.alwaysPasses():
		return warn("the configuration or a policy denies what passes by default",
			"check allowNode and the policy: "+side.Reason)
	case t.passed() && (len(side.Policies) == 0 || strings.Contains(side.Rule, "bulkhead-probe-")):
		return fail("the daemons do not receive changes of policies",
			"kubectl bulkhead doctor shows their permissions and their connection to the API server")
	}
	return warn("not verified: a cluster-wide policy decides before the probe's policies",
		"exempt namespaces with the label bulkhead.dev/probe from "+cmp.Or(side.Rule, side.Reason))
}

// leak explains a denied connection that passed.
func leak(t *pathTest) *Finding {
	switch t.kind {
	case firstPacket:
		return fail("a new pod sends before it has rules",
			"kubectl bulkhead doctor shows whether the CNI plugin is chained; check also the chart value failurePolicy")
	case deniedLookup:
		return fail("a denied DNS lookup leaves the pod", "check the node's warnings in kubectl bulkhead status; "+reportIt)
	case translated, otherNode:
		return fail("denied connections pass through a node's ports or a load balancer",
			"check the node's warnings in kubectl bulkhead status; "+reportIt)
	}
	return fail("denied connections pass: the pods have no rules, or old ones",
		"kubectl bulkhead doctor shows nodes without a daemon or without the CNI plugin; "+reportIt)
}

// drop explains an allowed connection that was blocked.
func drop(t *pathTest) *Finding {
	switch t.kind {
	case firstPacket:
		return fail("the first packet of a new pod is dropped",
			"allow the gossip port (UDP and TCP 10271) between the nodes, and keep the chart value gossip.enabled")
	case translated, otherNode:
		return fail("allowed connections through a node's ports or a load balancer are dropped",
			"a node translates them to an address that is not known as its own; allow that address by ipBlock, and report it")
	case large:
		return fail("allowed large packets are dropped", "check the MTU of the pod network; "+reportIt)
	case dns:
		return fail("allowed DNS is dropped", "allow the resolver's address by ipBlock, and report it")
	case byName:
		return fail("a dnsName rule does not allow the address of its name",
			"the answers may come from an address that is not known as a resolver: check the node's warnings in kubectl bulkhead status; "+reportIt)
	case kubelet:
		return fail("the kubelet's probes are dropped, so enforced pods would not be ready",
			"allow the address that the probes come from by ipBlock, and report it")
	}
	return fail("allowed connections are dropped",
		"the network may translate the pods' addresses, or a node is behind: see kubectl bulkhead status; "+reportIt)
}

func startFinding(e *startError) *Finding {
	if strings.Contains(e.cause, "unknown command") {
		return fail(e.Error(), "install the kubectl plugin and the chart from the same release")
	}
	return fail(e.Error(), "if the message names Bulkhead, no pod can start there: run kubectl "+command.Doctor(e.node).String())
}
