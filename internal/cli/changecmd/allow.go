package changecmd

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// decision is one run of "allow" or "deny".
type decision struct {
	Change
	intent   api.PatchRequest
	duration time.Duration
	out      string
}

const callHelp = `CLIENT and SERVER are each a service ([NAMESPACE/]NAME), "world", "node", an address or a CIDR. SERVER may also be a
DNS name, a Kubernetes Service or "kube-apiserver". PORT is 5432, UDP/53, 8000-8100 or the name of a container port.
With "lookup" in place of the port, SERVER is a DNS name that CLIENT only resolves.
The ID of an alert stands for its connections; SUBJECT limits them, as in shop/db, shop/db:TCP/5432 or
from:198.51.100.7. Subjects that name no outside client cover only the first. Deciding a whole alert ends its
quarantine; the command says so, and asks on a terminal.

The command prints the exact change in permissions, and returns when it is active. It records the decision for
"bulkhead review", and "bulkhead undo" reverts both. It asks for confirmation only for an alert without subjects, which
may have gained connections since you read it.

Exits with 3 if a rule that the command may not edit is in the way, and with 4 if the decision is recorded but does
not decide the call yet.`

// Allow returns the command "allow".
func Allow(env *cli.Env) *cobra.Command {
	var d decision
	cmd := (&app{env}).decisionCommand(&d, &cobra.Command{
		Use:   "allow CLIENT SERVER PORT | ID [SUBJECT...]",
		Short: "Allow a call at both of its ends",
		Long: `Allow a call, and nothing else. The call need not have happened. Each end that denies it gets a rule in its own
policy, or in a separate policy if its own also selects other services or belongs to another tool.

` + callHelp,
		Example: `  bulkhead allow shop/web shop/db 5432
  bulkhead allow shop/api api.pay.example 443 --for 2h
  bulkhead allow world mail/postfix 465 --out policies`,
	})
	cmd.Flags().DurationVar(&d.duration, "for", 0, "allow it only for this long")
	cmd.Flags().BoolVar(&d.intent.Future, "future", false, "write the rule even if it is not needed yet, or its service is not deployed")
	return cmd
}

// Deny returns the command "deny".
func Deny(env *cli.Env) *cobra.Command {
	return (&app{env}).decisionCommand(&decision{intent: api.PatchRequest{Deny: true}}, &cobra.Command{
		Use:   "deny CLIENT SERVER PORT | ID [SUBJECT...]",
		Short: "Remove the permission for a call",
		Long: `Remove the permission for a call at both of its ends, and nothing else. Where a rule allows more than this call, it
stays, and a separate policy gets a Deny rule. "bulkhead allow" removes that again. The output lists the observed
calls that stop working. "deny SERVICE change:programs" revokes the acceptance of programs that were not in the image.

` + callHelp,
		Example: "  bulkhead deny shop/web shop/db 5432\n  bulkhead deny 198.51.100.0/24 shop/web 443 --dry-run",
	})
}

func (a *app) decisionCommand(d *decision, cmd *cobra.Command) *cobra.Command {
	cmd.ValidArgsFunction = a.TwoEnds
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if d.intent.Deny && len(args) == 2 && args[1] == program.Subject {
			return a.refusePrograms(cmd, d, args[0])
		}
		if err := a.readIntent(cmd, d, args); err != nil {
			return err
		}
		return a.decide(cmd, d)
	}

	f := cmd.Flags()
	f.BoolVar(&d.DryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&d.Yes, "yes", false, "do not prompt for confirmation")
	f.StringVarP(&d.Request.Message, "message", "m", "", "reason to record in the policy history and the audit log")
	a.OutFlag(cmd, &d.out, "edit the policy files in this directory instead of the active policies")
	return a.Everyday(a.Refusable(cmd), "also list both ends of the call, the changed policies, and the rules behind the affected calls")
}

// readIntent turns the arguments into the request for a patch.
func (a *app) readIntent(cmd *cobra.Command, d *decision, args []string) (err error) {
	// A service can have a name like an ID, but the subjects that alerts print never look like a port.
	isCall := len(args) == 3 && (portSyntax.MatchString(args[2]) || !alertID.MatchString(args[0]))
	switch {
	case isCall:
		call, err := a.readCall(args)
		if err != nil {
			return cli.Usage(cmd, "port %q: %v", args[2], err)
		}
		d.intent.Calls = []api.Call{call}
	case len(args) > 0 && alertID.MatchString(args[0]):
		d.intent.Alert = args[0]
		d.intent.Subjects = a.Subjects(args[1:])
	default:
		return cli.Usage(cmd, "%s: want CLIENT SERVER PORT, or the ID of an alert", cmd.CommandPath())
	}

	if cmd.Flags().Changed("for") {
		if d.duration < time.Second {
			return cli.Usage(cmd, "--for %v: want at least 1s", d.duration)
		}
		d.intent.Until = time.Now().Add(d.duration + time.Second).UTC().Truncate(time.Second)
	}

	const maxNamed = 4 // an alert can have more subjects than a message has room for
	d.Request.Message = cmp.Or(d.Request.Message, cmd.Name()+" "+strings.Join(args[:min(len(args), maxNamed)], " "))
	return nil
}

// readCall reads CLIENT SERVER PORT. Only the port can be invalid.
func (a *app) readCall(args []string) (api.Call, error) {
	call, err := parsePorts(args[2])
	if err != nil {
		return call, err
	}
	call.Client = a.Endpoint(args[0])
	call.Server = a.Endpoint(args[1])
	if call.Protocol == api.ProtocolLookup {
		call.Server = args[1]
	}
	return call, nil
}

var (
	alertID    = regexp.MustCompile(`^[a-z0-9]{6}$`)
	portSyntax = regexp.MustCompile(`^(?i:(tcp|udp|sctp|icmp|icmpv6|\d+)/)?[a-z0-9-]+$`)
)

// parsePorts reads 80, UDP/53, 8000-8100, http or ICMP/8.
func parsePorts(text string) (call api.Call, err error) {
	if text == api.ProtocolLookup {
		call.Protocol = text
		return call, nil
	}
	protocol := identity.TCP
	if name, rest, found := strings.Cut(text, "/"); found {
		if protocol, err = identity.ParseProtocol(name); err != nil || strings.EqualFold(rest, "tcp") || strings.EqualFold(rest, "udp") {
			return call, errors.New("want PORT or PROTOCOL/PORT, such as 443 or UDP/53")
		}
		text = rest
	}
	call.Protocol = protocol.String()
	if protocol.HasPorts() && len(validation.IsValidPortName(text)) == 0 {
		call.PortName = text
		return call, nil
	}

	from, to, isRange := strings.Cut(text, "-")
	first, err := strconv.ParseUint(from, 10, 16)
	last := first
	if isRange && err == nil {
		last, err = strconv.ParseUint(to, 10, 16)
	}
	switch {
	case protocol.IsICMP() && (err != nil || isRange || first > 255):
		return call, errors.New("want a message type from 0 to 255")
	case err != nil || last < first || (first == 0 && protocol.HasPorts()):
		return call, errors.New("want a number from 1 to 65535, or an ascending range")
	}

	call.Port = uint16(first)
	if last > first {
		call.EndPort = uint16(last)
	}
	return call, nil
}
