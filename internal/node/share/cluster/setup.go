package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/netsetup"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// setupKey is the key prefix of the learned network setup of a service. Older versions ignore it.
const setupKey = "@setup "

// routineSetup publishes the network setup learned on this node until ctx ends, so that a pod that moves to another
// node raises no alert there.
func (c *Member) routineSetup(ctx context.Context) error {
	var published, inherited uint64
	return routine.Every(ctx, time.Second, func() {
		if version := c.setups.Version(); version != inherited {
			inherited = version
			c.inheritSetups()
		}
		shared, version := c.setup.Shared(published)
		if shared == nil { // unchanged since that version
			return
		}
		entries := map[string][]byte{}
		for service, changes := range shared {
			entries[setupKey+service] = []byte(strings.Join(changes, "\n"))
			c.keepSetup(service, changes)
		}
		_, err := c.replaceEntries(setupKey, entries)
		if err == nil {
			published = version
		}
		c.health.WarnIf("cluster setup", err != nil, "the network setup of services is not shared with other nodes: %v", err)
	})
}

// receiveSetup adds the network setup that another node has learned. It is kept when that node leaves.
func (c *Member) receiveSetup(owner, key string) {
	if value, exists := c.State.Entry(owner, gossip.Endpoints, key); exists {
		service, changes := strings.TrimPrefix(key, setupKey), strings.Split(string(value), "\n")
		c.setup.Merge(service, changes)
		c.keepSetup(service, changes)
	}
}

// retainedSetup is the ledger's record of the network setup of a service, for the nodes that join later.
type retainedSetup struct {
	Changes []string  `json:"changes"` // sorted
	Day     time.Time `json:"day"`     // on which a node last published or received it
}

const (
	maxRetainedChanges = 64
	keepSetupFor       = 400 * 24 * time.Hour
)

var setupRules = ledger.Rules[retainedSetup]{
	Merge: func(a, b retainedSetup) retainedSetup {
		changes := netsetup.WithoutSuperseded(ordered.Union(a.Changes, b.Changes))
		return retainedSetup{Changes: changes[:min(len(changes), maxRetainedChanges)], Day: ordered.Later(a.Day, b.Day)}
	},
	Until: func(s retainedSetup) time.Time { return s.Day.Add(keepSetupFor) },
	Bytes: 1 << 20,
}

func (c *Member) keepSetup(service string, changes []string) {
	changes = slices.DeleteFunc(slices.Clone(changes), func(s string) bool { return s == "" })
	if len(changes) > 0 {
		c.setups.AddLocal(service, retainedSetup{Changes: changes, Day: c.now().UTC().Truncate(24 * time.Hour)})
	}
}

// inheritSetups adds the network setup that removed nodes have learned.
func (c *Member) inheritSetups() {
	for name, kept := range c.setups.All() {
		if service, err := identity.ParseService(name); err == nil && !c.observer.IsForgotten(service) {
			c.setup.Merge(name, kept.Changes)
		}
	}
}
