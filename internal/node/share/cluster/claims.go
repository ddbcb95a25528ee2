package cluster

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// claims decides which node owns each claimed address; see [gossip.Claims].
type claims struct {
	mu   sync.Mutex
	list *gossip.Claims
	seen map[gossip.Dispute]*disputeSeen
}

type disputeSeen struct{ since, reported time.Time }

const (
	// moveWait is how long two nodes may claim one address without an alert, because the new node of a moved pod
	// sometimes reports first. Meanwhile the address has no owner.
	moveWait = 5 * time.Second
	// disputeEvery is the interval at which a lasting dispute is reported again.
	disputeEvery = time.Hour
	// maxDisputeAlerts limits the alerts of one check.
	maxDisputeAlerts = 20
)

func newClaims(self string, blocks []netip.Prefix) claims {
	list := gossip.NewClaims(self)
	list.SetBlocks(self, blocks, time.Time{})
	return claims{list: list, seen: map[gossip.Dispute]*disputeSeen{}}
}

// grant records the addresses that a node claims for a workload and returns those that are granted.
func (c *Member) grant(owner, key string, w *identity.Workload) []netip.Addr {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	if err := c.claims.list.Set(owner, key, w.Addrs, identityText(w)); err != nil {
		c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmFull, What: err.Error()})
	}
	return c.claims.list.Held(gossip.Ref{Node: owner, Key: key})
}

// ungrant withdraws the claims for a workload.
func (c *Member) ungrant(owner, key string) {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	_ = c.claims.list.Set(owner, key, nil, "") // an empty claim never exceeds the limit
}

// grantBlocks records the ranges that a node declares.
func (c *Member) grantBlocks(owner string) {
	var blocks []netip.Prefix
	if value, exists := c.State.Entry(owner, gossip.Endpoints, gossip.BlocksKey); exists {
		var err error
		if blocks, err = gossip.DecodeBlocks(value); err != nil {
			c.clusterAlarm(gossip.Alarm{Node: owner, Kind: gossip.AlarmMalformed, What: err.Error()})
			return // the previous ranges stay in effect
		}
	}
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	c.claims.list.SetBlocks(owner, blocks, c.now())
}

// regrant returns the workloads that gained or lost addresses because of other claims.
func (c *Member) regrant() []gossip.Ref {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	return c.claims.list.TakeChanged()
}

// checkClaims records which nodes are alive and reports disputed claims.
func (c *Member) checkClaims(alive map[string]bool, owners []string) {
	c.claims.mu.Lock()
	defer c.claims.mu.Unlock()
	for _, node := range c.claims.list.Nodes() {
		if node != c.cfg.Node && !slices.Contains(owners, node) {
			c.claims.list.Forget(node)
		}
	}
	for _, owner := range owners {
		c.claims.list.Alive(owner, alive[owner] || owner == c.cfg.Node)
	}
	c.reportDisputes(c.claims.list.Disputes())
}

func (c *Member) reportDisputes(list []gossip.Dispute) {
	now, reported := c.now(), 0
	still := map[gossip.Dispute]*disputeSeen{}
	for _, x := range list {
		seen := c.claims.seen[x]
		if seen == nil {
			seen = &disputeSeen{since: now}
		}
		still[x] = seen
		if x.Passing && now.Sub(seen.since) < moveWait || !seen.reported.IsZero() && now.Sub(seen.reported) < disputeEvery || reported == maxDisputeAlerts {
			continue
		}
		reported++
		seen.reported = now
		what := x.What
		if x.Key != "" {
			what = fmt.Sprintf("it claims an address for its workload %q: %s", x.Key, x.What)
		}
		c.alerts.Send(alert.Misconduct{Time: now, Other: x.Node, What: what, Mistaken: true}.Alert(c.cfg.Node))
	}
	c.claims.seen = still
	text := ""
	for _, x := range list {
		if !still[x].reported.IsZero() {
			text = fmt.Sprintf("%s not granted; node %s: %s", count.Of(len(list), "claim of other nodes is", "claims of other nodes are"), x.Node, x.What)
			break
		}
	}
	c.health.Warn("cluster claims", text)
}

// identityText is equal for workloads that policy cannot distinguish.
func identityText(w *identity.Workload) string {
	same := *w
	same.Name = "-"
	same.Addrs = nil
	same.HostPorts = nil
	same.Resolvers = []netip.Addr{}
	value, err := encodeEndpoint(&same)
	if err != nil {
		return w.ID // distinct from all other workloads
	}
	sum := sha256.Sum256(value)
	return string(sum[:16])
}
