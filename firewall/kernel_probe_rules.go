package firewall

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// These are the probes of kernelTable for nftables.

func (p *prober) hasInet() bool { return p.hasHook(FamilyINet, Hook{Number: nft.HookInput}) }

func (p *prober) hasBridge() bool { return p.hasHook(FamilyBridge, Hook{Number: nft.HookPrerouting}) }

func (p *prober) hasNetdev() bool {
	return p.hasHook(FamilyNetdev, Hook{Number: nft.HookIngress, Device: "lo"})
}

func (p *prober) hasEgressHook() bool {
	return p.hasHook(FamilyNetdev, Hook{Number: nft.HookEgress, Device: "lo"})
}

func (p *prober) hasTableOwner() bool {
	return p.works(p.load(&Table{Family: FamilyINet}, nft.TableOwner))
}

func (p *prober) hasPersistentTables() bool {
	return p.works(p.load(&Table{Family: FamilyINet}, nft.TableOwner|nft.TablePersist))
}

func (p *prober) hasCounters() bool {
	return p.works(p.load(&Table{Family: FamilyINet, Counters: []string{CounterRaw}}, 0))
}

func (p *prober) hasReject() bool {
	return p.hasChain(FamilyINet, ruleset.RejectChain(Spec{}, policy.Egress))
}

// hasQueue also chooses the encoding of rules that queue.
func (p *prober) hasQueue() bool {
	canQueue := loadsRule(ruleset.Queue(Spec{}))
	if !canQueue(p) {
		p.compat = true // the same rule is now encoded with the NFQUEUE target
		if !canQueue(p) {
			return false
		}
	}
	return p.hasSubsystem(unix.NFNL_SUBSYS_QUEUE, queueConfigMessage)
}

// hasConntrackRules loads the modules for connection tracking. That turns it on only in the scratch namespace.
func (p *prober) hasConntrackRules() bool {
	rule := ruleset.NoTrack()
	rule.Exprs = append(rule.Exprs, &expr.Ct{Key: expr.CtKeySTATE, Register: 1})
	return !featureMissing(p.load(tableWith(rule), 0))
}

func (p *prober) matchesSockets() bool {
	group := nft.Clause{Exprs: []expr.Any{&expr.Socket{Key: expr.SocketKeyCgroupv2, Level: 1, Register: 1}}}
	return !featureMissing(p.load(tableWith(group), 0))
}

func (p *prober) rewritesPackets() bool { return p.mayLoad(ruleset.SampleQueryTable()) }

func (p *prober) forwardsFrames() bool {
	forward := &Chain{Name: "hook", Hook: &Hook{Device: "lo", Number: nft.HookIngress}}
	forward.Add("", ruleset.ForwardBack()...)
	return p.mayLoad(&Table{Family: FamilyNetdev, Chains: []*Chain{forward}})
}

// mayLoad tries a table that rewrites packets, which a kernel may forbid if the daemon itself is in a user namespace.
func (p *prober) mayLoad(t *Table) bool {
	err := p.load(t, 0)
	return !errors.Is(err, unix.EPERM) && p.works(err)
}

func (p *prober) hasWideOffsets() bool {
	refuses := func(offset int) bool {
		err := p.load(tableWith(ruleset.HasByteAt(offset)), 0)
		return errors.Is(err, unix.ERANGE) || errors.Is(err, unix.EINVAL) || !p.works(err)
	}
	// Some kernels accept any offset, and keep its lowest byte.
	return !refuses(math.MaxUint8+1) && refuses(math.MaxUint16+1)
}

// tableWithSet returns a table with a set that packets fill.
func tableWithSet() (*Table, *Set) {
	set := &Set{Name: "set", Key: Key{IPv4Addr}, Dynamic: true, Timeout: time.Second, Size: 2}
	return &Table{Family: FamilyINet, Sets: []*Set{set}}, set
}

func (p *prober) destroysElements() bool {
	t, set := tableWithSet()
	deleteMissing := Change{Op: DeleteElements, Table: t, Name: set.Name, Set: set, Elements: []Element{{Key: "none"}}}
	return p.works(p.loadAs(&features{destroys: true}, t, 0, deleteMissing))
}

// resizesSets reads the size back, because older kernels either reject a new one or ignore it.
func (p *prober) resizesSets() bool {
	t, set := tableWithSet()
	if p.loadAs(&features{resizes: true}, t, 0) != nil {
		return false
	}
	st, err := p.sock.ReadTable(t)
	return p.works(err) && st != nil && len(st.Table.Sets) == 1 && st.Table.Sets[0].Size == set.Size
}

// loadRulesets loads the rules of an enforcing workload with the guards that ordinary workloads get on this kernel.
// It catches requirements that the individual probes do not cover.
func (p *prober) loadRulesets() error {
	peers := policy.ListOf(
		policy.Entry{Peer: netip.MustParsePrefix("192.0.2.2/32"), Protocol: identity.TCP, Port: 80, EndPort: 80},
		policy.Entry{Peer: netip.MustParsePrefix("2001:db8:1::/48"), Protocol: identity.UDP, Port: 1, EndPort: 1023})
	side := policy.Side{Isolated: true, Entries: peers}
	spec := Spec{
		Mode:      policy.Enforce,
		Sides:     policy.Sides{Egress: side, Ingress: side},
		NoQueue:   p.noQueue,
		Hear:      true,
		Resolvers: []netip.Addr{netip.MustParseAddr("192.0.2.53")},
	}
	for _, d := range []Detour{NoDetour, ToBridge, ToRouting} {
		ordinary := d == NoDetour || p.noNetdev
		if ordinary && p.supports(d) {
			spec.Interfaces = append(spec.Interfaces, Interface{
				Name:      "eth0",
				Host:      "lo",
				HostIndex: ruleset.LoopbackIndex,
				Detour:    d,
				MAC:       net.HardwareAddr{2, 0, 0, 0, 0, 1},
				Addrs:     []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")},
			})
		}
	}
	for _, t := range p.loadable(Compile(spec)).Tables {
		err := p.load(t, 0)
		if featureMissing(err) {
			return fmt.Errorf("%w: it rejects the ruleset: %w; boot another kernel", ErrUnsupported, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
