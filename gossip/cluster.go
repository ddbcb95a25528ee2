package gossip

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Config configures a [Cluster].
type Config struct {
	Node      string              // this node's name, which is unique in the cluster
	Label     string              // the cluster's name; messages of other clusters are ignored
	Key       ed25519.PrivateKey  // this node's signing key; see [StateConfig]
	Keyring   [][]byte            // AES keys of 16, 24 or 32 bytes; the first encrypts, and all decrypt; empty: no encryption
	Bind      netip.AddrPort      // UDP and TCP
	Advertise netip.AddrPort      // where other nodes reach this one; zero: detected from the routes
	Seeds     []string            // "host" or "host:port", meaning all addresses of the name, or "file:PATH" with one seed on each line
	Nodes     func() []netip.Addr // further addresses to join, called in each round; may be nil
	// Removed reports whether a dead member is not expected back. It is not contacted, but may still return by itself.
	// The function may be nil. It must not block or call the cluster.
	Removed func(node string) bool
	// Reassigned reports whether an address of a member now belongs to something else, even if the member still seems
	// alive. Nothing for that member is sent there. It is called for each packet, and has the restrictions of Removed.
	Reassigned func(node string, addr netip.Addr) bool

	Version string // version of the program
	Stored  []byte // the result of [State.Snapshot] before the restart; may be nil
	Log     *slog.Logger
	// Handlers serve the requests of [Cluster.Ask], by name, in addition to those of this package.
	Handlers map[string]Handler
	// KeysChanged stores the keyring after a change, with the encrypting key first. It may be nil.
	KeysChanged func(keys [][]byte) error
	Blocks      []netip.Prefix // this node's pod ranges, for [Claims]; may be empty
	// Withhold keeps this node's endpoints from the other nodes until [State.Share] is called. After a crash or a restore,
	// the stored ones lack workloads that the others know, and would withdraw those.
	Withhold bool
	// Check accepts and ranks writes to replicated keys. See [StateConfig].
	Check func(Record) (rank uint64, err error)
	// Urgent selects the writes that do not wait for the rest of their change. See [StateConfig].
	Urgent func(Record) bool
	// Trust is a short hash of the settings that Check depends on. Other nodes see it in [Member].
	Trust []byte
	// Orphaned receives the edges of a node that is being forgotten. It must not block or call the cluster.
	Orphaned func([]Entry)
	// Alarm receives each kind of alarm at most once a minute for each node. It must not block. If it is nil, alarms
	// are only logged.
	Alarm     func(Alarm)
	Now       func() time.Time     // nil: time.Now
	Transport memberlist.Transport // nil: UDP and TCP on Bind

	protocol     uint8                 // the highest protocol version to use; 0 means protocolMax
	gossipToDead time.Duration         // how long memberlist gossips to dead nodes; 0 means its default of 30 s
	since        func(kind byte) uint8 // the protocol version that introduced a message type; if nil, the package-level map is used
}

// deadForgotten is how long the state and the key of a dead node are kept.
const deadForgotten = 72 * time.Hour

// Cluster is this node's membership.
type Cluster struct {
	State *State

	config Config
	log    *slog.Logger
	list   atomic.Pointer[memberlist.Memberlist] // nil until the network is up
	queue  *Queue
	ticks  ticks
	probes probes

	ring *memberlist.Keyring // nil without encryption
	keys sync.Mutex          // serializes changes of the keyring

	inbox          mailbox[frame]
	outbox         mailbox[outgoing]
	counts         Counts
	alarms         alarms
	ownMeta        meta
	mu             sync.Mutex
	nodes          map[string]*memberInfo
	liveByProtocol map[uint8]int // the number of other live nodes, by the highest protocol version that they read

	handlers     map[string]Handler
	waiting      map[uint64]chan *response // by request ID; limited by the number of callers
	requestSlots chan struct{}

	moving  sync.Mutex // held while list is replaced, and while it leaves
	current *instance  // of list; see followAddress
	clashes chan clash // for checkClashes

	leaving        atomic.Bool
	commonProtocol atomic.Int32  // the highest protocol version that all live members read
	memberDied     chan struct{} // signals that a member has died
	alive          atomic.Int64  // live members, including this node; read under memberlist's locks

	listenErr  atomic.Pointer[error] // the reason why the network is not up yet, or nil
	listenDone chan struct{}         // closed when the node listens or gives up
	cancel     context.CancelFunc
	tasks      sync.WaitGroup
}

// Counts has the numbers of failed messages.
type Counts struct {
	Refused  atomic.Uint64 // invalid messages
	Overflow atomic.Uint64 // messages that were dropped because the inbox was full
	Unsent   atomic.Uint64 // replies that could not be delivered
}

type outgoing struct {
	to      string
	message []byte
}

// Limits of the message queues. The next anti-entropy exchange repairs the loss of a message.
const (
	maxInbox  = 4096
	maxOutbox = 1024
	senders   = 4
)

// Join starts this node's membership and returns without waiting for other nodes. It keeps contacting them until ctx
// ends. If the network is not up yet, it waits in the background; see [Cluster.Waits]. Join fails if the configuration
// is invalid or the stored state is malformed.
func Join(ctx context.Context, c Config) (*Cluster, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Removed == nil {
		c.Removed = func(string) bool { return false }
	}
	if c.Reassigned == nil {
		c.Reassigned = func(string, netip.Addr) bool { return false }
	}
	if c.protocol == 0 {
		c.protocol = protocolMax
	}
	g := newCluster(c)
	if c.Stored != nil {
		err := g.State.Restore(c.Stored)
		if errors.Is(err, errMalformed) {
			return nil, err
		}
		if err != nil {
			c.Log.Warn("part of the stored cluster state is not usable and will be fetched again", "err", err)
		}
		g.State.resume()
	}
	if err := g.writeBlocks(); err != nil {
		return nil, err
	}
	g.addRestoredMembers()
	conf, err := g.memberlistConfig()
	if err != nil {
		return nil, fmt.Errorf("gossip: join: %w", err)
	}
	ctx, g.cancel = context.WithCancel(ctx)
	g.ticks = newTicks(conf, ctx.Done())
	g.run(ctx, g.receive)
	listenCtx, cancel := context.WithTimeout(ctx, firstListenTimeout)
	defer cancel()
	if err := g.listen(listenCtx, conf); err != nil {
		g.log.Warn("the cluster is not joined yet", "err", err)
		g.run(ctx, func(ctx context.Context) { g.awaitNetwork(ctx, conf) })
		return g, nil
	}
	g.startNetworkTasks(ctx)
	return g, nil
}

// newCluster returns a cluster with an empty state and no running tasks.
func newCluster(c Config) *Cluster {
	g := &Cluster{
		config:         c,
		log:            c.Log,
		inbox:          newMailbox[frame](maxInbox),
		outbox:         newMailbox[outgoing](maxOutbox),
		nodes:          map[string]*memberInfo{},
		liveByProtocol: map[uint8]int{},
		waiting:        map[uint64]chan *response{},
		requestSlots:   make(chan struct{}, maxConcurrentRequests),
		memberDied:     make(chan struct{}, 1),
		clashes:        make(chan clash, maxClashes),
		listenDone:     make(chan struct{}),
		alarms:         alarms{raised: map[Alarm]*repeats{}},
	}
	g.ownMeta = meta{Key: c.Key.Public().(ed25519.PublicKey), Version: c.Version, Trust: c.Trust, Protocol: c.protocol}
	g.commonProtocol.Store(int32(c.protocol))
	g.handlers = map[string]Handler{"keys": g.keysMethod().Handle, askIdentity: g.onIdentity}
	maps.Copy(g.handlers, c.Handlers)
	g.queue = NewQueue(func() int { return int(g.alive.Load()) })
	g.State = NewState(StateConfig{Node: c.Node, Key: c.Key, Now: c.Now, Broadcast: g.broadcast, Check: c.Check, Urgent: c.Urgent})
	g.State.orphaned = c.Orphaned
	g.State.withholding = c.Withhold
	return g
}

// run starts a task that Close waits for.
func (g *Cluster) run(ctx context.Context, task func(context.Context)) {
	g.tasks.Go(func() { task(ctx) })
}

// memberlistConfig returns the configuration of memberlist, except for the advertised address and the transport.
func (g *Cluster) memberlistConfig() (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name = g.config.Node
	c.Label = g.config.Label
	c.BindAddr = g.config.Bind.Addr().String()
	c.BindPort = int(g.config.Bind.Port())
	c.AdvertisePort = c.BindPort
	c.EnableCompression = false // the compression tables cost more than they save on small packets
	c.GossipInterval = Interval
	c.GossipNodes = Fanout
	c.RetransmitMult = Full
	// memberlist requires every node to support the protocol version that any other announces. Each node therefore
	// announces the lowest version, and sends each receiver only messages up to the highest version that it supports.
	c.DelegateProtocolMin = protocolMin
	c.DelegateProtocolMax = g.config.protocol
	c.DelegateProtocolVersion = protocolMin
	c.DeadNodeReclaimTime = time.Nanosecond // a dead node may return at another address; 0 would forbid it
	c.Delegate = g
	c.Alive = g
	c.Conflict = g
	c.Ping = &g.probes
	if g.config.gossipToDead > 0 {
		c.GossipToTheDeadTime = g.config.gossipToDead
	}
	c.Logger = slog.NewLogLogger(g.log.Handler(), slog.LevelDebug)
	if len(g.config.Keyring) > 0 {
		ring, err := memberlist.NewKeyring(g.config.Keyring, g.config.Keyring[0])
		if err != nil {
			return nil, fmt.Errorf("key: %w; want 16, 24 or 32 bytes", err)
		}
		c.Keyring = ring
		g.ring = ring
	}
	return c, nil
}

// Leave notifies the other nodes, which remove this node's endpoints immediately, and then closes the cluster.
func (g *Cluster) Leave(ctx context.Context) error {
	wait := time.Second
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end))
	}
	g.leaving.Store(true)
	g.State.clear(Endpoints)
	g.State.Share()
	var err error
	g.moving.Lock()
	if list := g.list.Load(); list != nil && g.Waits() == nil {
		err = errors.Join(list.UpdateNode(wait), list.Leave(wait))
	}
	g.moving.Unlock()
	return errors.Join(err, g.Close())
}

// Close stops without notifying the other nodes. They consider this node dead and keep its endpoints for a while.
func (g *Cluster) Close() error {
	g.cancel()
	<-g.listenDone
	var err error
	g.moving.Lock()
	if list := g.list.Load(); list != nil {
		err = list.Shutdown()
	}
	g.moving.Unlock()
	g.tasks.Wait()
	return err
}
