package command

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Kind is the path of a command in the command tree.
type Kind string

// Kinds lists all kinds. A test requires an example of each, and runs it.
var Kinds []Kind

func kind(path Kind) Kind {
	Kinds = append(Kinds, path)
	return path
}

var (
	kindAllow       = kind("allow")
	kindDeny        = kind("deny")
	kindUndo        = kind("undo")
	kindMode        = kind("mode")
	kindProtect     = kind("protect")
	kindExposure    = kind("exposure")
	kindAlerts      = kind("alerts")
	kindExplain     = kind("explain")
	kindAdopt       = kind("adopt")
	kindDoctor      = kind("doctor")
	kindReview      = kind("review")
	kindRefuse      = kind("review refuse")
	kindShowAlert   = kind("alerts show")
	kindAckAlert    = kind("alerts ack")
	kindQuarantine  = kind("quarantine")
	kindFlows       = kind("flows")
	kindForgetFlows = kind("flows forget")
	kindApply       = kind("policy apply")
	kindDelete      = kind("policy delete")
	kindGenerate    = kind("policy generate")
	kindShadow      = kind("policy shadow")
	kindForgetNode  = kind("cluster forget")
	kindKeys        = kind("cluster keys")
)

// Call names connections from a client to a server. An end is a service, a DNS name, an address or "world".
type Call struct {
	Client, Server string
	Protocol       string // TCP if empty
	Port           uint16
	EndPort        uint16 // the last port of a range, or 0

	UnknownPort bool // prints PORT, for the user to replace
}

func (c Call) args() []string {
	if c.Protocol == lookup {
		return []string{c.Client, c.Server, lookup}
	}
	port := strconv.Itoa(int(c.Port))
	if c.EndPort > c.Port {
		port += fmt.Sprintf("-%d", c.EndPort)
	}
	if c.UnknownPort {
		port = "PORT"
	}
	if c.Protocol != "" {
		port = c.Protocol + "/" + port
	}
	return []string{c.Client, c.Server, port}
}

// Shown returns the call with the names that show returns for its ends.
func (c Call) Shown(show func(string) string) Call {
	c.Client, c.Server = show(c.Client), show(c.Server)
	return c
}

// lookup takes the place of the port for a name that is only resolved.
const lookup = "lookup"

// Lookup returns the call that only resolves a name.
func Lookup(client, name string) Call { return Call{Client: client, Server: name, Protocol: lookup} }

// Allow allows a call at both ends.
func Allow(c Call) Command { return Command{kind: kindAllow, args: c.args(), call: &c} }

// Deny removes the permission for a call, and refuses it in the review.
func Deny(c Call) Command { return Command{kind: kindDeny, args: c.args(), call: &c} }

// AllowAlert allows the named subjects of an alert, or all of them.
func AllowAlert(id string, subjects ...string) Command {
	return of(kindAllow, append([]string{id}, subjects...)...)
}

// DenyAlert denies the named subjects of an alert, or all of them.
func DenyAlert(id string, subjects ...string) Command {
	return of(kindDeny, append([]string{id}, subjects...)...)
}

// Undo reverts one change, which it names by [ChangeName].
func Undo(change uint64) Command { return of(kindUndo, ChangeName(change)) }

// UndoByNumber is like [Undo] with the full number, for scripts.
func UndoByNumber(change uint64) Command { return of(kindUndo, strconv.FormatUint(change, 10)) }

// Mode sets the mode of a service.
func Mode(service, mode string) Command { return of(kindMode, service, mode) }

// NamespaceMode sets the mode of a namespace.
func NamespaceMode(namespace, mode string) Command { return of(kindMode, mode).In(namespace) }

// AllModes sets the mode of all services. With learn, that is the emergency switch.
func AllModes(mode string) Command { return of(kindMode, mode).Flag("--all") }

// Lift lifts the emergency switch.
func Lift() Command { return of(kindMode).Flag("--lift") }

// Protect takes the next step for services. For a namespace, use [Command.In].
func Protect(services ...string) Command { return of(kindProtect, services...) }

// CloseNode takes the next step toward allowNode: false for a service.
func CloseNode(service string) Command { return Protect(service).Flag("--close-node") }

const lookupsFlag = "--lookups"

// RestrictLookups takes the next step toward restricted lookups for a service.
func RestrictLookups(service string) Command { return Protect(service).Flag(lookupsFlag) }

// RestrictsLookups reports whether the command is that of [RestrictLookups] or [ListLookups].
func (c Command) RestrictsLookups() bool { return slices.Contains(c.flags, lookupsFlag) }

// ListLookups takes the next step toward restricted lookups for a service, with an answer to the question about its list.
func ListLookups(service, choice string) Command {
	return RestrictLookups(service).Option("--answer", "lookups:"+service+"="+choice)
}

// Trial starts a trial of services.
func Trial(d time.Duration, services ...string) Command {
	return Protect(services...).Option("--trial", duration(d))
}

// Exposure shows the exposure of one service, or of all.
func Exposure(service ...string) Command { return of(kindExposure, service...) }

// Explain shows the verdict for a call.
func Explain(c Call) Command { return of(kindExplain, c.args()...) }

// Adopt attaches a workload that runs without rules.
func Adopt(workload string) Command { return of(kindAdopt, workload) }

// Doctor checks a node.
func Doctor(node string) Command { return of(kindDoctor).Option("--node", node) }

// Review lists the calls of a service that need a decision.
func Review(service string) Command { return of(kindReview).Option("--service", service) }

// Refuse refuses a recorded call in the review, and changes no verdict.
func Refuse(c Call) Command { return of(kindRefuse, c.args()...) }

// ShowAlert shows an alert.
func ShowAlert(id string) Command { return of(kindShowAlert, id) }

// Alerts lists alerts.
func Alerts() Command { return of(kindAlerts) }

// AckAlert acknowledges an alert.
func AckAlert(id string) Command { return of(kindAckAlert, id) }

// Quarantine cuts off a workload, a service, or the workloads of an alert.
func Quarantine(name string) Command { return of(kindQuarantine, name) }

// Quarantines lists the quarantines.
func Quarantines() Command { return of(kindQuarantine) }

// Release lifts the quarantine of a workload, a service, or the workloads of an alert.
func Release(name string) Command { return Quarantine(name).Flag("--lift") }

// Flows lists the connections of a service.
func Flows(service string) Command { return of(kindFlows).Option("--service", service) }

// ForgetFlows deletes the recorded traffic of services. For a namespace, use [Command.In].
func ForgetFlows(services ...string) Command { return of(kindForgetFlows, services...) }

// Apply applies the policies in a file or folder.
func Apply(path string) Command { return of(kindApply).Option("-f", path) }

// CarryPolicies gives a renamed project or service the policies of its former name, and enforces them.
func CarryPolicies(from, to string) Command {
	return of(kindApply).Option("--map", from+"="+to).Option("--mode", "enforce")
}

// Delete deletes policies.
func Delete(policies ...string) Command { return of(kindDelete, policies...) }

// Generate prints the proposed policy of a service.
func Generate(service string) Command { return of(kindGenerate).Option("--service", service) }

// Shadow lists the calls that the shadow of a policy would deny.
func Shadow(policy string) Command { return of(kindShadow, policy) }

// ForgetNode removes a node from the cluster. It is no advice, because the node may only have lost its daemon: its
// workloads would lose their identity, and its daemon could not return.
func ForgetNode(node string) Command { return of(kindForgetNode, node) }

// ForgetNodeHelp explains how to remove a node from the cluster, and what that does.
func ForgetNodeHelp() Command { return of(kindForgetNode).Flag("--help") }

// KeysHelp explains how to replace the key of the cluster.
func KeysHelp() Command { return of(kindKeys).Flag("--help") }

// ReadmitNode allows a forgotten node to rejoin.
func ReadmitNode(node string) Command { return ForgetNode(node).Flag("--undo") }
