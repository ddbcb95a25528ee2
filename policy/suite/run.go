package suite

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPairs limits the connections of one test.
const maxPairs = 100_000

// Result is the outcome of one test.
type Result struct {
	*Test
	Tried    int       // number of connections evaluated: clients × servers × ports × families
	Failures []Failure // the first few connections with an unexpected verdict
	Failed   int       // the number of such connections
	Err      error     // the test could not run, because a name or port is unknown
	Unserved string    // set if the Service lacks the port, so that no backend was evaluated

	gains []string // the first few permissions beyond the baseline; Failed counts all
}

// OK reports whether the test ran and every connection got the expected verdict.
func (r *Result) OK() bool { return r.Err == nil && r.Failed == 0 }

// Failure is a connection with an unexpected verdict.
type Failure struct {
	Client, Server string
	Addrs          [2]netip.Addr
	Port           Port
	Decision       policy.Decision
}

// maxFailures limits the failures reported for one test.
const maxFailures = 3

// Run runs every test of a file. A test passes if all its pairs of workloads get the expected verdict, in all address
// families.
func (f *File) Run(c *Cluster, set *policy.Set) []Result {
	out := make([]Result, len(f.Tests))
	compare := sync.OnceValues(func() (*comparison, error) { return newComparison(c, f.Baseline, set) })
	for i := range f.Tests {
		t := &f.Tests[i]
		out[i] = Result{Test: t}
		if len(t.WithinBaseline) == 0 {
			out[i].Err = out[i].run(c, set)
		} else if x, err := compare(); err != nil {
			out[i].Err = err
		} else {
			out[i].Err = x.run(&out[i])
		}
	}
	return out
}

func (r *Result) run(c *Cluster, set *policy.Set) error {
	if len(r.Lookups) > 0 {
		return r.runLookups(c, set)
	}
	for _, client := range r.Clients {
		for _, server := range r.Servers {
			for _, port := range r.Ports {
				from, to, err := c.EndsOn(client, server, port)
				if err != nil {
					return err
				}
				if err := r.port(c, set, from, to, port); err != nil {
					return fmt.Errorf("%s → %s %s: %w", client, server, port, err)
				}
			}
		}
	}
	return nil
}

// Ends resolves the names of both ends (see [Cluster.Find]). The server may also be the DNS name of an outside host.
func (c *Cluster) Ends(client, server string) (from, to []Member, err error) {
	if client == NameNode { // "node" is the node of the server, so resolve the server first
		if to, err = c.Find(server, nil); err != nil {
			return nil, nil, fmt.Errorf("server: %w", err)
		}
	}
	if from, err = c.Find(client, to); err != nil {
		return nil, nil, fmt.Errorf("client: %w", err)
	}
	if len(from) > 0 && from[0].VIP {
		return nil, nil, fmt.Errorf("client: %s: a Service address cannot be a client", client)
	}
	if to == nil {
		if to, err = c.Find(server, from); errors.Is(err, ErrUnknown) && c.isHostName(server) {
			addrs := []netip.Addr{directory.SomeHost, directory.SomeHost6}
			to = []Member{{Addrs: addrs, Host: strings.ToLower(strings.TrimSuffix(server, "."))}}
		} else if err != nil {
			return nil, nil, fmt.Errorf("server: %w", err)
		}
	}
	return from, to, nil
}

// hostName matches a DNS name of several labels, the last of which is no number.
var hostName = regexp.MustCompile(`^(?i:([-\w]+\.)+[a-z][-\w]*\.?)$`)

// isHostName reports whether a name is that of an outside host, and not the DNS name of a Service.
func (c *Cluster) isHostName(name string) bool {
	service, rest, _ := strings.Cut(name, ".")
	return hostName.MatchString(name) && !strings.Contains(name+".", ".svc.") && len(c.vips[rest+"/"+service]) == 0
}

// EndsOn is like [Cluster.Ends] for one port. If server names both an application and a Kubernetes
// Service, it resolves to the Service if the Service exposes the port, and otherwise to the
// application's workloads.
func (c *Cluster) EndsOn(client, server string, port Port) (from, to []Member, err error) {
	probe := Probe{Protocol: port.Protocol, Port: port.Number, PortName: port.Name}
	vips := c.vips[server]
	exposesPort := len(vips) > 0 && c.hasPort(vips[0], &probe)
	if m, _ := c.names.Find(server); exposesPort && client != NameNode && m.By == directory.ByApplication {
		server = "vip:" + server
	}
	return c.Ends(client, server)
}

// port evaluates every pair of a client and a server on one port.
func (r *Result) port(c *Cluster, set *policy.Set, from, to []Member, port Port) error {
	tried := 0
	for i := range from {
		for j := range to {
			s := &to[j]
			sameWorkload := s.Workload != nil && s.Workload == from[i].Workload
			hasOtherPairs := len(from)+len(to) > 2
			if sameWorkload && hasOtherPairs {
				continue // a test between services does not cover a replica's traffic with itself
			}
			n, err := r.pair(c, set, &from[i], s, port)
			if err != nil {
				return err
			}
			tried += n
			if r.Tried > maxPairs {
				return fmt.Errorf("more than %d connections; name fewer workloads", maxPairs)
			}
		}
	}
	if tried == 0 {
		return errors.New("client and server have no address family in common")
	}
	return nil
}

// pair evaluates a connection between two members for each address family that they share, and returns the number of
// connections.
func (r *Result) pair(c *Cluster, set *policy.Set, client, server *Member, port Port) (int, error) {
	n := 0
	for _, v4 := range []bool{true, false} {
		from, to, ok := Family(ofFamily(client, v4), ofFamily(server, v4))
		if !ok || (v4 && port.Protocol == identity.ICMPv6) {
			continue
		}
		protocol, number, err := c.resolvePort(*server, to, port)
		if err != nil {
			return n, err
		}
		if server.VIP && r.Unserved == "" {
			r.Unserved = c.unserved(to, protocol, number)
		}
		n++
		r.Tried++
		d := c.Judge(set, *client, *server, from, to, protocol, number)
		if d.Verdict == r.Expect {
			continue
		}
		r.Failed++
		if len(r.Failures) < maxFailures {
			r.Failures = append(r.Failures, Failure{
				Client:   client.String(),
				Server:   server.String(),
				Addrs:    [2]netip.Addr{from, to},
				Port:     Port{Protocol: protocol, Number: number},
				Decision: d,
			})
		}
	}
	return n, nil
}

// unserved returns a message if a Service address does not have the given port, and otherwise "".
func (c *Cluster) unserved(a netip.Addr, protocol identity.Protocol, port uint16) string {
	var has []string
	for _, key := range c.view.PortsOf(a) {
		if key.Protocol == protocol && key.Port == port {
			return ""
		}
		has = append(has, fmt.Sprintf("%s/%d", key.Protocol, key.Port))
	}
	if len(has) == 0 {
		return ""
	}
	return fmt.Sprintf("Service %s has no port %s/%d; it has %s", c.view.VIPNames[a], protocol, port, strings.Join(has, ", "))
}

func ofFamily(m *Member, v4 bool) Member {
	out := *m
	out.Addrs = slices.DeleteFunc(slices.Clone(m.Addrs), func(a netip.Addr) bool { return a.Is4() != v4 })
	return out
}

// resolvePort returns the protocol and number of a port at the server's address to.
func (c *Cluster) resolvePort(server Member, to netip.Addr, port Port) (identity.Protocol, uint16, error) {
	protocol, number := forFamily(port.Protocol, port.Number, to)
	if port.Name != "" {
		number = c.portNamed(server, to, port.Name, protocol)
		if number == 0 {
			return 0, 0, fmt.Errorf("%s has no %s port named %s", server, protocol, port.Name)
		}
	}
	return protocol, number, nil
}

// Connection returns the connection between two members, in the first family that they share. It fails if there is
// none, or if the server lacks the named port.
func (c *Cluster) Connection(client, server Member, port Port) (policy.Connection, error) {
	from, to, ok := Family(client, server)
	if !ok {
		return policy.Connection{}, errors.New("client and server have no address family in common")
	}
	protocol, number, err := c.resolvePort(server, to, port)
	if err != nil {
		return policy.Connection{}, err
	}
	return server.called(policy.Connection{
		Client:   client.peer(c.on(client.Node), from),
		Server:   server.peer(c.on(server.Node), to),
		Protocol: protocol,
		Port:     number,
	}), nil
}
