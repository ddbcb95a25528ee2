package story

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Releases before v0.9.0 send gossip to the address of a deleted node, and record it as calls to the pod that gets the address.

// heirOf returns the service to which a step gives the address of a deleted node.
func heirOf(step string) (service string, ok bool) { return strings.CutPrefix(step, "reuse-address ") }

// isGossip reports whether a call is the gossip of a node to a pod with the address of a deleted one.
func (d difference) isGossip(e listedEdge) bool {
	isNode := e.Client == "node" || strings.HasPrefix(e.Client, "node:")
	return isNode && slices.Contains(d.heirs, e.Server) && fmt.Sprint(e.Port) == gossipPort
}

// gossipOf returns the calls of some alerts that are gossip.
func (d difference) gossipOf(alerts ...listedAlert) (calls []listedEdge) {
	for _, a := range alerts {
		for _, e := range a.Details.Edges {
			if e.Client == "" {
				e.Client = a.Client.Service
			}
			if d.isGossip(e) {
				calls = append(calls, e)
			}
		}
	}
	return calls
}

func (d difference) isGossipAlert(a listedAlert) bool {
	return len(a.Details.Edges) > 0 && len(d.gossipOf(a)) == len(a.Details.Edges)
}

// namesGossipAlert reports whether a command has failed only because this release lacks an alert about gossip.
func (d difference) namesGossipAlert() bool {
	return d.subject == ofExitCode && d.got == exitError && slices.ContainsFunc(d.previousAlerts, func(a listedAlert) bool {
		isUnknown := strings.Contains(d.current.stderr, a.ID) && strings.Contains(d.current.stderr, "not known")
		return slices.Contains(d.previous.args, a.ID) && d.isGossipAlert(a) && isUnknown
	})
}

// lacksGossip reports whether an output lacks only calls or alerts that are gossip, or no longer counts them.
func (d difference) lacksGossip() bool {
	if len(d.gossipOf(d.currentAlerts...)) > 0 {
		return false
	}
	if want, isNumber := d.want.(float64); isNumber {
		got, isCount := d.got.(float64)
		isCount = isCount || d.got == nil // 0 may be absent
		return d.in("status") && strings.HasSuffix(d.subject, ".edges") && isCount && got < want && int(want-got) <= d.maxGossipEdges()
	}

	lost, isList := d.want.([]any) // the list is absent if it has lost all elements
	if !isList {
		lost = []any{d.want}
	}
	isOther := func(v any) bool {
		return !d.isGossip(decodeAs[listedEdge](v)) && !d.isGossipAlert(decodeAs[listedAlert](v))
	}
	return d.got == nil && len(lost) > 0 && !slices.ContainsFunc(lost, isOther) || d.in("alerts show") && d.namesGossipAlert()
}

// maxGossipEdges returns the number of edges that the gossip of the nodes in a status can add.
func (d difference) maxGossipEdges() int {
	const protocols = 2
	nodes := decodeAs[struct{ Nodes []any }](decodeAll(d.previous.stdout)).Nodes
	return protocols * len(nodes) * len(d.heirs)
}

var gossipPortInOutput = regexp.MustCompile(`(/|port"?: ?)` + gossipPort + `\b`)

// citesGossip reports whether an output names the gossip port. The denials that protect only lists do not count.
func (c *command) citesGossip() bool {
	text := c.stdout
	if result, isObject := decodeAll(text).(object); isObject {
		delete(result, "denials")
		text = string(toJSON(result))
	}
	return gossipPortInOutput.MatchString(text + c.stderr)
}

// decidesGossip reports whether only the previous release has based a plan or a change on gossip.
func (d difference) decidesGossip() bool {
	if len(d.heirs) == 0 || !d.in(writers...) {
		return false
	}
	isOfResult := d.isOfJSON() && d.in("protect") || d.exits(exitNotYet, 0) || d.exits(exitRefused, 0) || d.exits(exitRefused, exitNotYet)
	return d.namesGossipAlert() || isOfResult && d.previous.citesGossip() && !d.current.citesGossip()
}
