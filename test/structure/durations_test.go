package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sameEvent lists the durations that decide whether two events are the same, or belong together. Each is a guess, which a
// slow or busy node can make wrong, so its reason says why no record decides instead.
var sameEvent = map[string]string{
	"alert.burstGap":      "the counters are read in intervals, and nothing marks the end of a burst",
	"alert.episodeGap":    "the connections of one rollout share no identifier",
	"alert.newEdgeWindow": "the first call of an edge has several records, which share no identifier",

	"flow.identityDelay": "packets do not carry the identity of their sender, which arrives later from another node",
	"flow.probeWindow":   "nothing but their closeness shows that attempts at closed ports are one scan",
	"flow.useInterval":   "the connections of one use of a service share no identifier",

	"gossip.blockPrecedence": "ranges that are restored at one start have no recorded order",

	"internal/cli/changecmd.sameChangeWithin": "each host numbers a change by itself",
	"internal/cli/policycmd.confirmTime":      "a period of protection does not name the change that began it",
	"internal/cli/trafficcmd.sameConnection":  "the two ends of a connection report it separately, without a common identifier",
	"internal/cli/trafficcmd.sameRow":         "each end polls the counters of a continuing call at its own times",

	"internal/files/downtime.heartbeatSlack": "an earlier release leaves no trace beside the socket, except for its heartbeat",
	"internal/files/downtime.storeSlack":     "the confirmation of release v0.8 has no number of a transaction",
	"internal/files/folder.settle":           "the kernel does not report that an editor has finished with a folder",

	"internal/firewall/dnsgate.tapRetention": "only their content relates a response to the node with its copy in a workload",
	"internal/firewall/nodefilter.proxyWait": "a proxy's connection does not name the client for which it was opened",

	"internal/model/declared.sameEnd":      "a remembered service has no record of its end, only an hourly one of its last workload",
	"internal/model/past.spread":           "each node records and numbers a change by itself",
	"internal/model/policyhistory.maxSkew": "commands and nodes have their own clocks, and a change does not record the versions of its objects",
	"internal/model/resolve.Lingering":     "a packet does not tell whether it comes from a pod that has ended",
	"internal/model/rollout.sweepSlack":    "an edge does not name the sweep that it is part of",

	"internal/node/detect/alerting.oneChange":                "Kubernetes has no transaction for the policies of a chart",
	"internal/node/detect/unprotected.sameCause":             "other tools write and delete objects one by one, and a deletion has no author",
	"internal/node/detect/unprotected.settleTime":            "nothing marks the last edit of another tool, and the plugin records a command after its writes",
	"internal/node/enforce/dataplane.deniedFor":              "the kernel does not report that the element of a denied peer has expired",
	"internal/node/enforce/dataplane.frameTransit":           "the guard cannot tell which rules of the namespace a frame has passed",
	"internal/node/enforce/dataplane.retransmitsFor":         "the socket of a revoked connection can be gone before its last segment is reported",
	"internal/node/enforce/dataplane/lookups.searchTime":     "a query does not say that it comes from a search list",
	"internal/node/enforce/dataplane/sockets.UDPReplyWindow": "UDP has no connection that relates a reply to its request",
	"internal/node/enforce/dataplane/tamper.UnannouncedWait": "the kernel does not say that a runtime has changed an interface",
	"internal/node/enforce/dataplane/tamper.linkWait":        "the kernel reports the two ends of a veth separately",

	"internal/node/learn/learned/archive.oneRun": "edges do not record the runs of their services",
	"internal/node/learn/removednodes.sameLife":  "until its daemon answers, only the name of a node is known",
	"internal/node/learn/observe.inFlight":       "a request from before the rules of a workload has no record",
	"internal/node/learn/record.sameGap":         "losses are reported one by one, and nothing marks the end of an overload",

	"internal/node/share/cluster.legacyGather":   "an earlier release sends the keys of a change separately, and may send their list last",
	"internal/node/share/kubesync.commitPause":   "the API does not show where the commit of a controller ends",
	"internal/node/share/kubesync.maxCommitWait": "a busy controller does not pause between its commits",
	"internal/node/share/kubesync.recentWrite":   "a write that only removes fields leaves the time of an earlier one in the object",
	"internal/node/share/kubesync.sameChange":    "kubectl writes objects one by one, and does not mark the last",
	"internal/node/share/kubesync.sameEdit":      "a change does not record the versions of its objects",

	"internal/protocol/dnspacket.fragmentTime": "IPv4 reuses the identification of fragments",
}

// otherSpans lists the remaining durations with which the time between two events is compared. They are ages, phases of a
// workload, and limits of a rate.
var otherSpans = []string{
	"alert.reshareEvery",
	"flow.startupPeriod",
	"internal/cli/trafficcmd.lateFlow",
	"internal/node/enforce/attach.peersWait",
	"internal/node/enforce/dataplane/lookups.keepFor",
	"internal/node/enforce/dataplane/lookups.refreshEvery",
	"internal/node/enforce/dataplane/lookups.reloadBurst",
	"internal/node/enforce/dataplane/lookups.stallPause",
	"internal/node/enforce/dataplane/sockets.readBurst",
	"internal/node/enforce/netsetup.startPhase",
	"internal/node/enforce/procinfo.processBurst",
	"internal/node/features/shadow.shadowAlerts",
	"internal/node/features/shadow.startPhase",
	"internal/node/learn/learned/archive.retention",
	"internal/node/learn/observe.advisedPeriod",
	"internal/node/learn/observe.copyPhase",
	"internal/node/learn/observe.startPeriod",
}

// TestDurationsThatJoinEvents verifies that both lists have only constants that exist, and that they have each constant
// that is named like sameRow or oneRun, or that is compared with the time between two events.
func TestDurationsThatJoinEvents(t *testing.T) {
	exists := map[string]bool{}
	for _, p := range packages(t) {
		if slices.Contains([]string{"test", "examples", "internal/lab", "internal/testkit"}, layer(p.ImportPath)) {
			continue
		}
		prefix := strings.TrimPrefix(p.ImportPath, module+"/") + "."
		constants, compared := durationsOf(t, p)
		for _, name := range constants {
			key := prefix + name
			exists[key] = true

			mayJoin := namedSame.MatchString(name) || compared[name]
			if mayJoin && sameEvent[key] == "" && !slices.Contains(otherSpans, key) {
				t.Errorf("%s may decide whether two events are the same; use a record instead, or add it to sameEvent or otherSpans", key)
			}
		}
	}

	for key := range sameEvent {
		if !exists[key] {
			t.Errorf("%s does not exist; remove it from sameEvent", key)
		}
	}
	for _, key := range otherSpans {
		if !exists[key] {
			t.Errorf("%s does not exist; remove it from otherSpans", key)
		}
	}
}

var (
	namedSame   = regexp.MustCompile(`^([sS]ame|[oO]ne)[A-Z]`)
	timeUnit    = regexp.MustCompile(`\btime\.(Microsecond|Millisecond|Second|Minute|Hour)\b`)
	currentTime = regexp.MustCompile(`\b[nN]ow\b`)
)

// durationsOf returns the duration constants of a package, and the names that it compares with the time between two events.
func durationsOf(t *testing.T, p goPackage) (constants []string, compared map[string]bool) {
	compared = map[string]bool{}
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.GenDecl:
				constants = append(constants, durationConstants(n)...)
			case *ast.BinaryExpr:
				for _, name := range comparedWithSpan(n) {
					compared[name] = true
				}
			}
		}
	}
	return constants, compared
}

func durationConstants(decl *ast.GenDecl) (names []string) {
	if decl.Tok != token.CONST {
		return nil
	}
	for _, spec := range decl.Specs {
		spec := spec.(*ast.ValueSpec)
		for i, value := range spec.Values {
			if timeUnit.MatchString(types.ExprString(value)) {
				names = append(names, spec.Names[i].Name)
			}
		}
	}
	return names
}

// comparedWithSpan returns the names in a comparison such as a.Sub(b) < limit. It ignores one with the current time, which
// is about an age.
func comparedWithSpan(e *ast.BinaryExpr) (names []string) {
	text := types.ExprString(e)
	isComparison := slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, e.Op)
	if !isComparison || !strings.Contains(text, ".Sub(") || currentTime.MatchString(text) {
		return nil
	}
	for n := range ast.Preorder(e) {
		if name, ok := n.(*ast.Ident); ok {
			names = append(names, name.Name)
		}
	}
	return names
}
