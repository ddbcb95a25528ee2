package nft

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
)

// SimulationVariable is the environment variable that turns kernel features off for tests: a comma-separated list of
// names from the table of features in package firewall. Transactions that use such a family, table flag, hook or expression
// fail, so the fallbacks run unchanged. For other features, only the result of the probe changes.
const SimulationVariable = "BULKHEAD_KERNEL_WITHOUT"

// DisabledFeatures returns the features that [SimulationVariable] lists.
func DisabledFeatures() []string {
	list := os.Getenv(SimulationVariable)
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

func SimulatedWithout(feature string) bool { return slices.Contains(DisabledFeatures(), feature) }

// CheckSimulation returns an error if [SimulationVariable] lists a feature that is not known.
func CheckSimulation(known []string) error {
	for _, name := range DisabledFeatures() {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%s: unknown feature %q; use %s", SimulationVariable, name, strings.Join(known, ", "))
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
			used = append(used, name)
			if name == "target" { // NFQUEUE is the only one
				used = append(used, "queue")
			}
		}
	}
	return used
}
