package gossip

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Missing nodes are retried indefinitely, with an interval that grows from minRejoinDelay to maxRejoinDelay.
const (
	minRejoinDelay = 500 * time.Millisecond
	maxRejoinDelay = 20 * time.Second
	// maxRejoinAttempts limits the attempts of one round. One node that responds introduces the others.
	maxRejoinAttempts = 8
	// maxSeeds limits the addresses of the seeds.
	maxSeeds = 4096
	// resolveTimeout limits the time to resolve names.
	resolveTimeout = 5 * time.Second
)

// rejoin contacts the seeds and the dead members. memberlist forgets a dead node after half a minute, so the sides of a
// longer partition would otherwise never reconnect. Names are resolved in each round, because the addresses of a
// headless Service change.
func (g *Cluster) rejoin(ctx context.Context) {
	wait := minRejoinDelay
	for {
		targets, err := g.missing(ctx)
		if err != nil && ctx.Err() == nil {
			g.log.Warn("seeds", "err", err)
		}
		if ctx.Err() != nil {
			return
		}

		// A silent address takes ten seconds, during which the nodes after it would count as dead.
		var attempts sync.WaitGroup
		for _, t := range targets {
			attempts.Go(func() {
				if _, err := g.list.Load().Join([]string{t.String()}); err != nil {
					g.log.Debug("not joined", "seed", t, "err", err)
				}
			})
		}
		attempts.Wait()

		select {
		case <-ctx.Done():
			return
		case <-g.memberDied:
			wait = minRejoinDelay // a member has just died, possibly because of a short partition
		case <-time.After(wait/2 + rand.N(wait)):
			wait = min(wait*2, maxRejoinDelay)
		}
	}
}

// missing returns a random sample of the seeds and of the addresses of dead members that are expected back, without the
// addresses of live members. If some seeds cannot be resolved, it returns the rest with an error.
func (g *Cluster) missing(ctx context.Context) ([]netip.AddrPort, error) {
	seeds, err := resolveSeeds(ctx, g.config.Seeds, g.config.Bind.Port())
	var expected []netip.AddrPort
	if g.config.Nodes != nil {
		for _, a := range g.config.Nodes() {
			expected = append(expected, netip.AddrPortFrom(a, g.config.Bind.Port()))
		}
	}

	members := map[netip.AddrPort]bool{}
	former := map[netip.AddrPort]bool{} // a seed may still name them
	for _, m := range g.copyMembers() {
		name := m.node.Name
		if name == g.config.Node || m.status == Alive {
			members[m.address()] = true
			continue
		}
		for _, at := range []netip.AddrPort{m.address(), m.announced} {
			if g.config.Removed(name) || g.config.Reassigned(name, at.Addr()) {
				former[at] = true
			} else if m.status == Dead {
				expected = append(expected, at)
			}
		}
	}

	seeds = append(slices.DeleteFunc(seeds, func(a netip.AddrPort) bool { return former[a] }), expected...)
	slices.SortFunc(seeds, netip.AddrPort.Compare)
	out := slices.DeleteFunc(slices.Compact(seeds), func(a netip.AddrPort) bool { return !a.IsValid() || members[a] })
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out[:min(len(out), maxRejoinAttempts)], err
}

// resolveSeeds returns the addresses of the seeds. If a file cannot be read or a name cannot be resolved, it returns
// the rest with an error.
func resolveSeeds(ctx context.Context, list []string, port uint16) ([]netip.AddrPort, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	names, lastErr := readSeeds(list)
	var out []netip.AddrPort
	for _, name := range names {
		host, seedPort, err := splitSeed(name, port)
		if err != nil {
			lastErr = err
			continue
		}
		if a, err := netip.ParseAddr(host); err == nil {
			out = append(out, netip.AddrPortFrom(a.Unmap(), seedPort))
			continue
		}
		addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			lastErr = fmt.Errorf("gossip: seed %q: %w", name, err)
		}
		for _, a := range addrs {
			out = append(out, netip.AddrPortFrom(a.Unmap(), seedPort))
		}
	}
	return out[:min(len(out), maxSeeds)], lastErr
}

// splitSeed reads "host", "host:port", an IPv6 address, or one in brackets with a port.
func splitSeed(seed string, port uint16) (string, uint16, error) {
	if _, err := netip.ParseAddr(seed); err == nil {
		return seed, port, nil
	}
	host, text, err := net.SplitHostPort(seed)
	if err != nil { // the seed has no port
		host = strings.Trim(seed, "[]")
		text = strconv.Itoa(int(port))
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || host == "" || strings.ContainsAny(host, " /\t") {
		return "", 0, fmt.Errorf("gossip: seed %q: want a host, host:port or file:PATH", seed)
	}
	return host, uint16(n), nil
}

// readSeeds replaces each "file:PATH" with the lines of that file. If one cannot be read, it returns the rest with an
// error.
func readSeeds(list []string) ([]string, error) {
	var out []string
	var lastErr error
	for _, s := range list {
		path, isFile := strings.CutPrefix(s, "file:")
		if !isFile {
			out = append(out, s)
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			lastErr = fmt.Errorf("gossip: seeds: %w", err)
			continue
		}
		for line := range strings.Lines(string(text)) {
			line, _, _ = strings.Cut(line, "#")
			line = strings.TrimSpace(line)
			if line != "" && len(out) < maxSeeds {
				out = append(out, line)
			}
		}
	}
	return out, lastErr
}
