package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func unsupported(missing ...string) error {
	list := strings.Join(missing, ", and ")
	return fmt.Errorf("%w: it lacks %s; install the missing modules or boot another kernel", ErrUnsupported, list)
}

// missingRequirements lists the missing features that have no fallback, each with its purpose.
func (p *prober) missingRequirements() (missing []string) {
	lacks := func(feature string) { missing = append(missing, feature) }
	if _, err := netns.CookieFile(p.ns); !p.works(err) || nft.SimulatedWithout("cookie") {
		lacks("network namespace cookies (SO_NETNS_COOKIE, Linux 5.14), needed to identify containers")
	}
	if !p.hasHook(FamilyINet, Hook{Number: nft.HookInput}) {
		lacks("module nf_tables (CONFIG_NF_TABLES, CONFIG_NF_TABLES_INET), needed for all rules")
		return missing
	}
	if !p.hasSubsystem(unix.NFNL_SUBSYS_ULOG, logConfigMessage) {
		lacks("module nfnetlink_log (CONFIG_NETFILTER_NETLINK_LOG), needed to record connections")
	} else if !p.hasRule(ruleset.LogTo(PrefixRaw)) {
		lacks("module nft_log (CONFIG_NFT_LOG), needed to record connections")
	}
	if !p.hasRule(ruleset.AtMost(1)) {
		lacks("module nft_limit (CONFIG_NFT_LIMIT), needed to limit the rate of logging")
	}
	withCounter := &Table{Family: FamilyINet, Counters: []string{CounterRaw}}
	if !p.works(p.load(withCounter, 0)) {
		lacks("module nft_counter (CONFIG_NFT_COUNTER), needed to count packets")
	} else if !p.hasRule(ruleset.Count(CounterRaw), CounterRaw) {
		lacks("module nft_objref (CONFIG_NFT_OBJREF), needed to count dropped packets")
	}
	return missing
}

// NFULNL_MSG_CONFIG and NFQNL_MSG_CONFIG in uapi/linux/netfilter.
const (
	logConfigMessage   = 1
	queueConfigMessage = 2
)

// hasSubsystem reports whether the kernel has the packet log or the packet queue. It tries to bind log group 0 or queue 0;
// both subsystems use the same command for that.
func (p *prober) hasSubsystem(subsystem, message uint16) bool {
	const command, bind = 1, 1
	body := netlink.AppendAttribute(make([]byte, nft.GenSize), command, []byte{bind, 0, 0, 0})
	p.sock.Seq++
	p.sock.Drain()
	request := netlink.AppendMessage(nil, subsystem<<8|message, unix.NLM_F_REQUEST, p.sock.Seq, body)
	if !p.works(p.sock.Send(request)) {
		return false
	}
	var refusal error
	err := p.sock.Receive(func(m netlink.Message) bool {
		if m.Kind == unix.NLMSG_ERROR {
			refusal, _ = m.Errno()
		}
		return true
	})
	return p.works(err) && p.works(refusal)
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
