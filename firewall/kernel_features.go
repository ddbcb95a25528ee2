package firewall

import (
	"errors"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// NoAnswerQueue reports whether the kernel lacks the packet queue for DNS responses. It returns false if the kernel has
// not been probed yet.
func NoAnswerQueue() bool { return probedFeatures().noQueue }

// NoCut reports whether the kernel cannot close connections. It returns false if the kernel has not been probed yet.
func NoCut() bool { return probedFeatures().noCut }

// NoReject reports whether the kernel lacks the reject expression, so that denied packets can only be dropped. It
// returns false if the kernel has not been probed yet.
func NoReject() bool { return probedFeatures().noReject }

// NoConntrack reports whether rules cannot use connection tracking, which the tables on the node need. It returns false if
// the kernel has not been probed yet.
func NoConntrack() bool { return probedFeatures().noConntrack }

// KernelNotes names the missing features that only some workloads need, each with its consequence. [CheckKernel] returns
// the others. It returns nil if the kernel has not been probed yet.
func KernelNotes() []string { return slices.Clone(probedFeatures().notes) }

// probedFeatures returns the cached result of the probe, or the zero value if there is none.
func probedFeatures() features {
	kernel.Lock()
	defer kernel.Unlock()
	if kernel.known == nil {
		return features{}
	}
	return *kernel.known
}

// ErrUnsupported means that the kernel lacks a feature without which policy cannot be enforced.
var ErrUnsupported = errors.New("this kernel cannot run Bulkhead")

// features describes the running kernel. Every field is the result of a probe, never of a version number:
// distributions backport some features and leave out others.
type features struct {
	tableFlags  uint32 // the flags that tables support; see flags
	warnings    []string
	notes       []string // like warnings, for the features that only some workloads need
	compat      bool     // there is no queue expression; the NFQUEUE target replaces it
	noQueue     bool     // neither the queue expression nor the NFQUEUE target is usable
	noReject    bool     // denied packets can only be dropped
	destroys    bool     // an element can be deleted without an error if it is missing
	resizes     bool     // the size limit of a set can be changed
	noDiag      bool     // sockets can be listed through /proc only
	noCut       bool     // connections cannot be closed
	noNetdev    bool     // the netdev family or one of its two hooks is missing
	ingressOnly bool     // the netdev family has only its ingress hook
	noBridge    bool     // the bridge family is missing
	noRewrite   bool     // DNS queries cannot be filtered
	noForward   bool     // the node cannot respond to a denied query
	noConntrack bool     // rules can neither read connection tracking nor exempt packets from it
	wideOffsets bool     // rules can read beyond the first 256 bytes of a header
}

// chooseFallbacks sets the fields from the names of the features of kernelTable that the kernel has.
func (f *features) chooseFallbacks(has map[string]bool) {
	if has["owner"] {
		f.tableFlags = nft.TableOwner
	}
	if has["persist"] {
		f.tableFlags |= nft.TablePersist
	}
	f.noNetdev = !has["egress"]
	f.ingressOnly = has["netdev"] && !has["egress"]
	f.noBridge = !has["bridge"]

	f.noQueue = !has["queue"]
	f.noReject = !has["reject"]
	f.destroys = has["destroyelem"]
	f.resizes = has["resize"]
	f.noDiag = !has["diag"]
	f.noCut = !has["destroy"]

	f.noRewrite = !has["rewrite"]
	f.noForward = !has["fwd"]
	f.noConntrack = !has["ct"]
	f.wideOffsets = has["offsets"]
}

// kernel caches the result of the first successful probe.
var kernel struct {
	sync.Mutex
	known *features
}

// CheckKernel loads a full ruleset and its guards in a scratch network namespace. Each warning names an optional
// feature that is missing and the consequence.
//
// Errors: [ErrUnsupported], with the missing modules or options; any other error means that the check could not run.
func CheckKernel() (warnings []string, err error) {
	f, err := kernelFeatures()
	return slices.Clone(f.warnings), err
}

func kernelFeatures() (features, error) {
	kernel.Lock()
	defer kernel.Unlock()
	if kernel.known == nil {
		f, err := probeKernel()
		if err != nil {
			return features{}, err
		}
		kernel.known = &f
	}
	return *kernel.known, nil
}

// volatile reports whether the kernel deletes an owned table when its socket is closed.
func (f *features) volatile() bool { return f.tableFlags == nft.TableOwner }

// flags returns the flags for the tables in one network namespace. On kernels that delete an owned table when the
// daemon exits, the node's tables get no owner. That is safe because containers cannot reach them.
func (f *features) flags(p Place) uint32 {
	if p == AtNode && f.volatile() {
		return 0
	}
	return f.tableFlags
}

// Loadable returns the ruleset without the tables that this kernel cannot load. [Namespace.Apply] omits the same
// tables.
func Loadable(rs *Ruleset) *Ruleset {
	f, _ := kernelFeatures() // if the probe fails, so does Open
	return f.loadable(rs)
}

func (f *features) loadable(rs *Ruleset) *Ruleset {
	if !slices.ContainsFunc(rs.Tables, f.omits) {
		return rs
	}
	return ruleset.WithTables(rs, slices.DeleteFunc(slices.Clone(rs.Tables), f.omits))
}

// omits reports whether a table is left out on this kernel.
func (f *features) omits(t *Table) bool {
	if len(t.Chains) == 1 && t.Chains[0].Name == ruleset.LinkLocalChain {
		// This table is useful only if the netdev family lacks just its egress hook. In all other cases, the ingress hook
		// that the table needs is also missing, or is bypassed by traffic control.
		return !f.ingressOnly
	}
	return f.noNetdev && t.Place == InWorkload && t.Family == FamilyNetdev
}

func init() {
	ruleset.KernelSupports = func(d Detour) bool {
		f, err := kernelFeatures()
		return err == nil && f.supports(d)
	}
}

// supports reports whether the kernel has the hooks of a detour.
func (f *features) supports(d Detour) bool {
	switch d {
	case NoDetour:
		return !f.noNetdev
	case ToBridge:
		return !f.noBridge
	}
	return true
}

// batch begins a transaction in the encoding that this kernel supports.
func (f *features) batch() *nft.Batch {
	b := nft.NewBatch()
	b.Compat = f.compat
	b.Destroys = f.destroys
	b.Resizes = f.resizes
	return b
}
