package firewall

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

const scratchName = "scratch namespace"

// prober tries the features of kernelTable in a scratch network namespace, where it cannot affect traffic and no container
// can affect the result. Its tables are deleted with the namespace.
type prober struct {
	features
	ns     *os.File
	sock   *nft.Socket
	tables int   // number of tables created so far
	err    error // the first inconclusive result, which invalidates the whole probe
}

func probeKernel() (features, error) {
	if err := nft.CheckSimulation(simulatedNames()); err != nil {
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

// simulatedNames returns the features that a test can turn off.
func simulatedNames() []string {
	names := slices.Clone(avoidedFeatures)
	for _, f := range kernelTable {
		names = append(names, f.name)
		for _, name := range f.covers {
			if isExpression := name == strings.ToLower(name); isExpression {
				names = append(names, name)
			}
		}
	}
	return names
}

func (p *prober) run() error {
	has := map[string]bool{}
	var required []string
	for _, f := range kernelTable {
		if f.partOf != "" && !has[f.partOf] {
			continue
		}
		has[f.name] = !nft.SimulatedWithout(f.name) && f.probe(p)
		if has[f.name] {
			continue
		}
		//exhaustive:enforce
		switch text := fmt.Sprintf("this kernel lacks %s: %s", f, f.effect); f.absence {
		case refused:
			required = append(required, fmt.Sprintf("%s, needed %s", f, f.effect))
		case warned:
			p.warnings = append(p.warnings, text)
		case noted:
			p.notes = append(p.notes, text)
		case unlisted:
		}
	}

	switch {
	case p.err != nil:
		return p.err
	case len(required) > 0:
		return unsupported(required...)
	}
	p.chooseFallbacks(has)
	return p.loadRulesets()
}

func unsupported(missing ...string) error {
	list := strings.Join(missing, ", and ")
	return fmt.Errorf("%w: it lacks %s; install the missing modules or boot another kernel", ErrUnsupported, list)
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
func (p *prober) load(t *Table, flags uint32, more ...Change) error {
	return p.loadAs(&p.features, t, flags, more...)
}

// loadAs is like load, and encodes the transaction for a kernel with the given features.
func (p *prober) loadAs(kernel *features, t *Table, flags uint32, more ...Change) (err error) {
	p.tables++
	t.Name = fmt.Sprintf("probe%d", p.tables)
	for range nft.ApplyTries {
		changes := append(Diff(nil, &Ruleset{Tables: []*Table{t}}), more...)
		err = p.sock.Commit(kernel.batch().Encode(flags, changes...))
		if !nft.Retry(err) {
			break
		}
	}
	return err
}

// tableWith returns a table with one rule that no packet reaches.
func tableWith(cl nft.Clause, counters ...string) *Table {
	c := &Chain{Name: "rule"}
	c.Add("", cl)
	return &Table{Family: FamilyINet, Counters: counters, Chains: []*Chain{c}}
}

// loadsRule returns the probe for a rule.
func loadsRule(cl nft.Clause, counters ...string) func(*prober) bool {
	return func(p *prober) bool { return p.works(p.load(tableWith(cl, counters...), 0)) }
}

func (p *prober) hasChain(f Family, c *Chain) bool {
	return p.works(p.load(&Table{Family: f, Chains: []*Chain{c}}, 0))
}

func (p *prober) hasHook(f Family, h Hook) bool {
	return p.hasChain(f, &Chain{Name: "hook", Hook: &h})
}
