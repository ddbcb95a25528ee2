package trafficcmd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) explain() *cobra.Command {
	return &cobra.Command{
		Use:   "explain CLIENT SERVER PROTOCOL/PORT",
		Short: "Show whether CLIENT may connect to SERVER, and which rule decides",
		Long: `Show whether CLIENT may connect to SERVER, and which rule decides.

CLIENT and SERVER are each a service or workload ([namespace/]name), "node", "dns" or an IP address. SERVER may
also be a DNS name. PORT is a port number or name; for ICMP it is the message type (ICMP/8).
With "lookup" in place of the port, SERVER is a DNS name that CLIENT wants to resolve.

Exits with 3 if the connection would be blocked.`,
		Example:           "  bulkhead explain frontend redis-cart TCP/6379\n  bulkhead explain node shop/cart TCP/grpc",
		Args:              cli.ArgCount("CLIENT SERVER PROTOCOL/PORT", 3),
		ValidArgsFunction: a.TwoEnds,
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := parsePort(args[2])
			req.Server = a.Endpoint(args[1])
			if args[2] == api.ProtocolLookup {
				req, err = api.ExplainRequest{Server: args[1], Protocol: api.ProtocolLookup}, nil
			}
			if err != nil {
				return cli.Usage(cmd, "%v", err)
			}
			req.Client = a.Endpoint(args[0])
			x, err := a.Client().Explain(cmd.Context(), req)
			if err != nil {
				return err
			}
			if !a.PrintsText() {
				x.Remedy = a.Suggest(x.Remedy)
			}
			return a.Explain(x, args[2])
		},
	}
}

// parsePort reads TCP/80, UDP/dns or ICMP/8.
func parsePort(s string) (api.ExplainRequest, error) {
	protocol, port, found := strings.Cut(s, "/")
	if _, err := strconv.Atoi(s); err == nil { // a bare number means TCP, as in "allow"
		protocol, port = "TCP", s
	} else if !found || port == "" {
		return api.ExplainRequest{}, fmt.Errorf("port %q: want PROTOCOL/PORT, for example TCP/80", s)
	}
	p, err := identity.ParseProtocol(protocol)
	if err != nil {
		return api.ExplainRequest{}, fmt.Errorf("port %q: %w", s, err)
	}
	req := api.ExplainRequest{Protocol: p.String()}
	n, err := strconv.Atoi(port)
	switch {
	case err != nil && p.HasPorts():
		req.PortName = port
	case err != nil || !isValidPort(p, n):
		return api.ExplainRequest{}, fmt.Errorf("port %q: %q is not a valid port for %s", s, port, p)
	default:
		req.Port = uint16(n)
	}
	return req, nil
}

// isValidPort reports whether n is a port of a protocol, or a message type of ICMP.
func isValidPort(p identity.Protocol, n int) bool {
	lowest, highest := 0, 65535
	if p.HasPorts() {
		lowest = 1
	}
	if p.IsICMP() {
		highest = 255
	}
	return lowest <= n && n <= highest
}
