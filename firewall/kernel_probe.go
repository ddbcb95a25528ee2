package firewall

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const scratchName = "scratch namespace"

// prober tries kernel features in a scratch network namespace, where it cannot affect traffic and no container can
// affect the result. Its tables are deleted with the namespace.
type prober struct {
	features
	ns     *os.File
	sock   *nft.Socket
	tables int   // number of tables created so far
	err    error // the first inconclusive result, which invalidates the whole probe
}

func probeKernel() (features, error) {
	if err := nft.CheckSimulation(); err != nil {
		return features{}, err
	}
	ns, err := netns.Scratch()
	if err != nil {
		return features{}, fmt.Errorf("probe the kernel: %w; Bulkhead needs CAP_SYS_ADMIN", err)
	}
	defer ns.Close()
	p := &prober{ns: ns}
	p.sock, err = nft.OpenSocket(ns, scratchName)
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return features{}, unsupported("module nfnetlink (CONFIG_NETFILTER_NETLINK), needed for all rules")
	}
	if err == nil {
		defer p.sock.Close()
		err = p.run()
	}
	if err != nil && !errors.Is(err, ErrUnsupported) {
		err = fmt.Errorf("probe the kernel: %w", explain(err))
	}
	return p.features, err
}

func (p *prober) run() error {
	if missing := p.missingRequirements(); p.err == nil && len(missing) > 0 {
		return unsupported(missing...)
	}
	p.probeTableFlags()
	p.probeHooks()
	p.probeSets()
	p.probeVerdicts()
	p.probeSockets()
	if p.err != nil {
		return p.err
	}
	return p.loadRulesets()
}

// featureErrors are the errors by which the kernel reports an unknown family, hook, flag, expression or request.
var featureErrors = []error{unix.ENOENT, unix.EOPNOTSUPP, unix.EINVAL, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT, unix.ENOPROTOOPT}

func featureMissing(err error) bool {
	return slices.ContainsFunc(featureErrors, func(e error) bool { return errors.Is(err, e) })
}

// works reports whether an attempt succeeded, and records errors that do not indicate a missing feature.
func (p *prober) works(err error) bool {
	if err != nil && p.err == nil && !featureMissing(err) {
		p.err = err
	}
	return err == nil
}

// load creates a table under a new name, and applies further changes in the same transaction.
func (p *prober) load(t *Table, flags uint32, more ...Change) (err error) {
	p.tables++
	t.Name = fmt.Sprintf("probe%d", p.tables)
	for range nft.ApplyTries {
		changes := append(Diff(nil, &Ruleset{Tables: []*Table{t}}), more...)
		err = p.sock.Commit(p.batch().Encode(flags, changes...))
		if !nft.Retry(err) {
			break
		}
	}
	return err
}

func (p *prober) hasChain(f Family, c *Chain) bool {
	return p.works(p.load(&Table{Family: f, Chains: []*Chain{c}}, 0))
}

func (p *prober) hasHook(f Family, h Hook) bool {
	return p.hasChain(f, &Chain{Name: "hook", Hook: &h})
}

func (p *prober) hasRule(cl nft.Clause, counters ...string) bool {
	c := &Chain{Name: "rule"}
	c.Add("", cl)
	return p.works(p.load(&Table{Family: FamilyINet, Counters: counters, Chains: []*Chain{c}}, 0))
}

func (p *prober) warn(feature, consequence string) {
	p.warnings = append(p.warnings, "this kernel lacks "+feature+": "+consequence)
}

func (p *prober) probeTableFlags() {
	for _, flags := range []uint32{nft.TableOwner | nft.TablePersist, nft.TableOwner} {
		if p.works(p.load(&Table{Family: FamilyINet}, flags)) {
			p.tableFlags = flags
			return
		}
	}
	p.warn("table ownership (Linux 5.12)", "a container with CAP_NET_ADMIN can change its own rules")
}

func (p *prober) probeHooks() {
	p.noBridge = !p.hasHook(FamilyBridge, Hook{Number: nft.HookPrerouting})
	var feature string
	switch {
	case !p.hasHook(FamilyNetdev, Hook{Number: nft.HookIngress, Device: "lo"}):
		feature = "the netdev family (CONFIG_NF_TABLES_NETDEV, CONFIG_NETFILTER_INGRESS)"
	case !p.hasHook(FamilyNetdev, Hook{Number: nft.HookEgress, Device: "lo"}):
		feature = "the egress hook (CONFIG_NETFILTER_EGRESS)"
		p.ingressOnly = true
	default:
		return // do not warn if only the bridge family is missing: the few workloads that need it get their own warning
	}
	p.noNetdev = true
	if p.noBridge {
		p.warn(feature+" and the bridge family (CONFIG_NF_TABLES_BRIDGE)",
			"guards use the slower inet hooks, and only routed veth interfaces have one")
	} else {
		p.warn(feature, "guards use the slower inet and bridge hooks, and only veth interfaces have one")
	}
}

// probeSets tests the optional set features. It enables each one before the test, so that the batch is encoded with it.
func (p *prober) probeSets() {
	set := &Set{Name: "set", Key: Key{IPv4Addr}, Dynamic: true, Timeout: time.Second, Size: 2}
	t := &Table{Family: FamilyINet, Sets: []*Set{set}}
	deleteMissing := Change{Op: DeleteElements, Table: t, Name: set.Name, Set: set, Elements: []Element{{Key: "none"}}}
	p.destroys = true
	p.destroys = p.works(p.load(t, 0, deleteMissing))

	// Older kernels either reject the new size or ignore it.
	p.resizes = true
	p.resizes = p.load(t, 0) == nil && p.hasSetSize(t, set.Size)
}

// hasSetSize reports whether the kernel has the given size limit for the only set of a table.
func (p *prober) hasSetSize(t *Table, size uint32) bool {
	st, err := p.sock.ReadTable(t)
	if !p.works(err) || st == nil {
		return false
	}
	return len(st.Table.Sets) == 1 && st.Table.Sets[0].Size == size
}

func (p *prober) probeVerdicts() {
	queue := ruleset.Queue(Spec{})
	canQueue := p.hasRule(queue)
	if !canQueue {
		p.compat = true // the same rule is now encoded with the NFQUEUE target
		canQueue = p.hasRule(queue)
	}
	p.noQueue = !canQueue || !p.hasSubsystem(unix.NFNL_SUBSYS_QUEUE, queueConfigMessage)
	if p.noQueue {
		p.warn("module nft_queue or nfnetlink_queue (CONFIG_NFT_QUEUE, CONFIG_NETFILTER_NETLINK_QUEUE)",
			"DNS responses cannot be delayed, so the first packet to an address that is allowed by name may be dropped, "+
				"and sending a denied datagram fails with EPERM")
	}
	p.noReject = !p.hasChain(FamilyINet, ruleset.RejectChain(Spec{}, policy.Egress))
	if p.noReject {
		p.warn("module nft_reject_inet (CONFIG_NFT_REJECT)", "denied connections time out even where policy says reject")
	}
}

func (p *prober) probeSockets() {
	const stayOpen = "revoked connections are blocked, but not closed"
	d, err := sockdiag.Open(p.ns, scratchName)
	if err == nil {
		defer d.Close()
		_, err = d.TCP()
	}
	if !p.works(err) || nft.SimulatedWithout("diag") {
		p.noDiag = true
		p.noCut = true
		p.warn("module inet_diag or tcp_diag (CONFIG_INET_DIAG)", "alerts name no process, and "+stayOpen)
		return
	}
	_, err = d.Destroy([]sockdiag.Socket{{Family: unix.AF_INET}})
	p.noCut = errors.Is(err, unix.EOPNOTSUPP) || nft.SimulatedWithout("destroy")
	if p.noCut {
		p.warn("CONFIG_INET_DIAG_DESTROY", stayOpen)
	}
}
