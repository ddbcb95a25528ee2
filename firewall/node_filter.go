package firewall

import (
	"errors"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

// OpenNodeFilter returns the daemon's filter for translated connections in the caller's namespace. g owns its tables.
func OpenNodeFilter(g *Guards) (*nodefilter.Filter, error) {
	cfg, err := nodeFilterConfig()
	if err != nil {
		return nil, err
	}
	cfg.Socket.CommitThrough(g.sock, g.commit)
	f := nodefilter.New(cfg)
	if err := inheritNodeFilter(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// inheritNodeFilter takes over the tables of a previous daemon. They get the current addresses of the node in the same
// transaction, so that a closed node stays closed.
func inheritNodeFilter(f *nodefilter.Filter) error {
	list, err := NodeAddrs()
	if err != nil {
		return err
	}
	var addrs []netip.Addr
	for _, a := range list {
		addrs = append(addrs, a.Addr)
	}
	return errors.Join(f.SetNodeAddrs(addrs), f.Inherit())
}

// nodeFilterConfig opens a socket in the caller's namespace.
func nodeFilterConfig() (nodefilter.Config, error) {
	f, err := kernelFeatures()
	if err != nil {
		return nodefilter.Config{}, err
	}
	s, err := nft.OpenNode()
	return nodefilter.Config{Socket: s, TableFlags: f.flags(AtNode), NoReject: f.noReject}, err
}
