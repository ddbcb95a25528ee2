package proposal

import (
	"net/netip"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// NetworksExample shows the form of an answer that names networks.
const NetworksExample = "192.168.1.0/24+fd00::/64"

// Networks returns the CIDRs of an answer that joins them by "+", or nil for any other. A CIDR with host bits is invalid,
// because it may be meant for one address.
func Networks(choice string) []netip.Prefix {
	var blocks []netip.Prefix
	for text := range strings.SplitSeq(choice, "+") {
		block, err := netip.ParsePrefix(text)
		if err != nil || block != block.Masked() || block.Addr().Is4In6() {
			return nil
		}
		blocks = append(blocks, block)
	}
	return identity.Union(blocks)
}
