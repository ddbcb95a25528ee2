package nft

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// SimulationVariable is the environment variable that turns kernel features off for tests: a comma-separated list
// of simulatedFeatures. Transactions that use such a feature fail, so the probes and fallbacks run unchanged.
const SimulationVariable = "BULKHEAD_KERNEL_WITHOUT"

var simulatedFeatures = []string{
	"owner", "persist", // table flags
	"inet", "netdev", "bridge", "egress", // families and hooks
	"log", "limit", "objref", "dynset", "queue", "reject", "ct", "fwd", "notrack", // expressions
	"cookie", "diag", "destroy", // outside nftables: only the probe's result changes
}

// DisabledFeatures returns the features that [SimulationVariable] lists.
func DisabledFeatures() []string {
	list := os.Getenv(SimulationVariable)
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

func SimulatedWithout(feature string) bool { return slices.Contains(DisabledFeatures(), feature) }

// CheckSimulation returns an error if [SimulationVariable] lists an unknown feature.
func CheckSimulation() error {
	for _, name := range DisabledFeatures() {
		if !slices.Contains(simulatedFeatures, name) {
			return fmt.Errorf("%s: unknown feature %q; use %s", SimulationVariable, name, strings.Join(simulatedFeatures, ", "))
		}
	}
	return nil
}

// simulate returns an error if the batch uses a feature that is turned off.
func (s *Socket) simulate(b *Batch) error {
	disabled := DisabledFeatures()
	if disabled == nil {
		return nil
	}
	i := 0
	for m := range netlink.Messages(b.Buf) {
		for _, name := range featuresUsed(m) {
			if slices.Contains(disabled, name) {
				return s.Refusal(b.Labels[i], unix.EOPNOTSUPP, SimulationVariable+" lists "+name)
			}
		}
		i++
	}
	return nil
}

// featuresUsed returns the names of the families, table flags, hooks and expressions that a message needs.
func featuresUsed(m netlink.Message) (used []string) {
	family := Family(m.Body[0])
	attrs := m.Body[GenSize:]
	switch m.Kind - unix.NFNL_SUBSYS_NFTABLES<<8 {
	case unix.NFT_MSG_NEWTABLE:
		used = append(used, family.String())
		for flag, name := range map[uint32]string{TableOwner: "owner", TablePersist: "persist"} {
			if BE32(Find(attrs, unix.NFTA_TABLE_FLAGS))&flag != 0 {
				used = append(used, name)
			}
		}
	case unix.NFT_MSG_NEWCHAIN:
		if family == FamilyNetdev && ReadHook(Find(attrs, unix.NFTA_CHAIN_HOOK)).Number == HookEgress {
			used = append(used, "egress")
		}
	case unix.NFT_MSG_NEWRULE:
		for _, e := range netlink.Attributes(Find(attrs, unix.NFTA_RULE_EXPRESSIONS)) {
			name := CString(Find(e, unix.NFTA_EXPR_NAME))
			if name == "target" { // NFQUEUE is the only one
				name = "queue"
			}
			used = append(used, name)
		}
	}
	return used
}
