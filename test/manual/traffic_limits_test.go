package manual

import (
	"fmt"
	"testing"

	manual "github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

// trafficLimits are the limits that packets and peers can reach. label is that of bulkhead_limit_fill_ratio.
var trafficLimits = []struct{ dir, name, what, label, allowed, denied string }{
	{"firewall", "ReplyAllowedSize", "clients of a server, within 24 h (TCP) or 180 s (UDP)", "served-clients", "passes", "denied, except hand-made replies"},
	{"firewall", "ReplyAllowedSize", "TCP clients of a guest or nested container, within 24 h", "guest-clients", "passes; further clients may have to reconnect when egress becomes restricted", "denied; open connections of further clients may outlast a revocation"},
	{"firewall", "UDPPendingSize", "UDP requests sent within 180 s", "udp-requests", "passes if the reply comes within 30 s", "denied"},
	{"firewall", "spillSize", "further UDP requests within 30 s, received or sent", "spill", "passes", "denied, unless it could be a reply"},
	{"firewall", "portsSize", "ports recorded instead of peers", "reply-ports", "cannot fill", "cannot fill"},
	{"firewall", "UDPCacheSize", "cached UDP verdicts, per direction", "udp-cache", "passes", "denied"},
	{"firewall", "fragmentsSize", "fragmented packets sent per second", "fragments", "passes", "denied, except hand-made fragments to allowed peers"},
	{"firewall", "spillSize", "peers of further fragmented packets per second", "spill", "fragments to other peers are dropped", "denied"},
	{"firewall", "SeenSize", "allowed peers seen within a minute, per direction", "seen-peers", "passes; counted but not logged", "denied"},
	{"firewall", "DeniedSize", "denied peers seen within a minute, per direction", "denied-peers", "passes", "denied; counted but not logged"},
	{"firewall", "rejectsPerSecond", "rejections per second and direction", "", "passes", "dropped instead of rejected"},
	{"firewall", "refusedSize", "resets that a guard expects within 5 s", "resets", "passes", "dropped instead of rejected"},
	{"firewall", "guardLogs", "frames that a guard logs per second and reason", "", "passes", "denied; counted but not logged"},
	{"flow", "maxPatternPairs", "pairs of name and address under one `dnsName`", "dns-names", "new names pass; the least recently used idle addresses need a new lookup. If none is idle, new ones are denied", "denied"},
	{"flow", "maxNameEntries", "all such pairs, counted once per allowed port", "dns-names", "the same, within the largest `dnsName`", "denied"},
	{"flow", "maxUnmatchedPairs", "pairs that match no `dnsName`", "", "passes; the least recently used lose their name in flows", "denied"},
	{"flow", "maxTargets", "targets of HTTPS and SVCB records", "", "new targets pass; the oldest needs a new lookup", "denied"},
	{"internal/node/enforce/dataplane/aliases", "Max", "pairs of a name and a target, as of a CNAME or SRV record", "", "new targets pass; the one that expires first needs a new lookup of its name", "denied"},
	{"flow", "answerAddrs", "addresses in one DNS answer", "", "further addresses are denied", "denied"},
	{"firewall", "answersWaiting", "DNS answers that wait for the daemon", "", "answers pass and are read from the guard's log, if there is one; the first packet may be lost", "denied"},
	{"firewall", "answersPerSecond", "DNS answers per second, with a `dnsName` rule or restricted lookups", "dns-answers", "answers pass unread; new addresses need a new lookup", "denied"},
	{"internal/protocol/dnspacket", "Max", "concurrent DNS connections over TCP", "", "the same, for the oldest connection", "denied"},
	{"firewall", "labelsPerSecond", "DNS answers per second, for other workloads", "", "passes; flows lack names", "denied"},
	{"identity", "maxWorkloads", "pods of a cluster", "identities", "further remote pods match no selector", "the same"},
	{"identity", "maxServices", "Services of a cluster", "identities", "further Service addresses match no selector", "the same"},
}

func TestTrafficLimitsReference(t *testing.T) {
	all := constants(t)
	page := "| limit | value | metric label | allowed traffic beyond it | denied traffic beyond it |\n|---|---|---|---|---|\n"
	for _, l := range trafficLimits {
		if l.label != "" {
			l.label = "`" + l.label + "`"
		}
		page += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", l.what, commas(constantOf(t, all, l.dir, l.name)), l.label, l.allowed, l.denied)
	}
	manual.Generated(t, root+"docs/reference/configuration.md", "go test ./test/manual -run TestTrafficLimitsReference -update", page, *update)
}
