package firewall

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// Missing returns the tables that [Open] expected and did not find, as "family name". For a workload that had rules
// before, those tables were not filtering. A table whose standby copy took over is not missing.
func (ns *Namespace) Missing() []string { return ns.missing }

// findMissing compares the expected tables with those that were just read. want is [Config.Want].
func (ns *Namespace) findMissing(expected, want *Ruleset) (missing []string) {
	// Without a holder, older kernels delete the tables in the namespace themselves, and only enforcing ones have a copy.
	hadNoCopy := want != nil && !ruleset.SpecOf(want).Enforces()
	deletedByKernel := ns.features.volatile() && !ns.kept && hadNoCopy
	for _, t := range ns.asLoaded(expected).Tables {
		if deletedByKernel && t.Place == InWorkload {
			continue
		}
		if strings.HasSuffix(t.Name, ruleset.QuerySuffix) || len(t.Chains) == 1 && t.Chain(ruleset.LinkLocalChain) != nil {
			continue // it depends on policy and modes, which may be newer than the previous daemon's rules
		}
		if ruleset.FindTable(ns.have, t) == nil && !ns.standby.covers(t) && !ns.inOtherFamily(t) {
			missing = append(missing, t.Family.String()+" "+t.Name)
		}
	}
	return missing
}

// inOtherFamily reports whether a guard on the node exists on other hooks than expected.
func (ns *Namespace) inOtherFamily(t *Table) bool {
	return t.Place == AtNode && slices.ContainsFunc(ruleset.GuardFamilies, func(f Family) bool {
		st, _ := ns.nodeSock.ReadHead(&Table{Family: f, Name: t.Name})
		return st != nil
	})
}

// Deleted returns the node's interfaces whose guard may have been deleted by another program, for example by a reload
// of the host's firewall. That can happen only on kernels where guards have no owner. It adds those whose shared filter
// for DNS queries is deleted or damaged. [Namespace.Sweep] confirms it.
func (g *Guards) Deleted() ([]string, error) {
	absent, err := g.absentTables()
	hosts := g.queries.Displaced(absent)
	for name := range absent {
		if host, _ := ruleset.HostOfTable(name); !ruleset.IsSharedQueryTable(name) {
			hosts = append(hosts, host)
		}
	}
	return hosts, err
}

// absentTables returns the names of the tables in use that the kernel lacks.
func (g *Guards) absentTables() (map[string]bool, error) {
	f, err := kernelFeatures()
	if err != nil {
		return nil, err
	}
	if f.flags(AtNode)&nft.TableOwner != 0 {
		return nil, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.kernel.Lock()
	defer g.kernel.Unlock()
	writes, err := g.sock.ForeignChanges()
	if err != nil || writes == g.completeAt {
		return nil, err
	}
	absent := maps.Clone(g.inUse)
	err = g.sock.EachTable(0, func(_ Family, name string, _ uint32) { delete(absent, name) })
	if err != nil {
		return nil, err
	}
	if len(absent) == 0 {
		g.completeAt = writes
	}
	return absent, nil
}
