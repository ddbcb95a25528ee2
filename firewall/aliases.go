package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/nodefilter"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/trace"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file is the public interface to the packages under internal/firewall and internal/kernel.

// Op is the kind of a [Change].
type Op = nft.Op

// The kinds of changes, in the order in which they are applied to a table.
const (
	DeleteTable    = nft.DeleteTable
	CreateTable    = nft.CreateTable
	AddCounter     = nft.AddCounter
	AddSet         = nft.AddSet
	DeleteElements = nft.DeleteElements
	AddElements    = nft.AddElements
	FlushSet       = nft.FlushSet
	AddChain       = nft.AddChain
	FlushChain     = nft.FlushChain
	AddRules       = nft.AddRules
	DeleteChain    = nft.DeleteChain
	DeleteSet      = nft.DeleteSet
	DeleteCounter  = nft.DeleteCounter
)

// Change is one operation on a table, set or chain.
type Change = nft.Change

// Part is one part of a set's key.
type Part = nft.Part

// The types of key parts.
const (
	IPv4Addr    = nft.IPv4Addr
	IPv6Addr    = nft.IPv6Addr
	InetProto   = nft.InetProto
	InetService = nft.InetService
	ICMPType    = nft.ICMPType
	ICMPv6Type  = nft.ICMPv6Type
	FragmentID  = nft.FragmentID
)

// Key is the type of a set's key: one part, or several that are looked up together.
type Key = nft.Key

// ReaderConfig selects a flow log.
type ReaderConfig = flowlog.ReaderConfig

// ReaderStats counts the messages of a flow log.
type ReaderStats = flowlog.ReaderStats

// Reader reads the flow log of one namespace.
type Reader = flowlog.Reader

// NewReader binds the log group of a namespace.
func NewReader(cfg ReaderConfig) (*Reader, error) { return flowlog.NewReader(cfg) }

// LogDelay is the usual time from a packet until its log message is read.
const LogDelay = flowlog.LogDelay

// Readers reads the flow logs of many namespaces in round-robin order on one goroutine.
type Readers = flowlog.Readers

// NewReaders returns a Readers without any flow log.
func NewReaders() (*Readers, error) { return flowlog.NewReaders() }

// Place is the network namespace that contains a table: the workload's or the node's.
type Place = nft.Place

// The network namespaces that a table can be in.
const (
	InWorkload = nft.InWorkload
	AtNode     = nft.AtNode
)

// Family is nftables' address family of a table (NFPROTO_*).
type Family = nft.Family

// The families of tables.
const (
	FamilyINet   = nft.FamilyINet
	FamilyNetdev = nft.FamilyNetdev
	FamilyBridge = nft.FamilyBridge
)

// Table is one nftables table.
type Table = nft.Table

// Set is a named set.
type Set = nft.Set

// Element is one member of a set as the kernel has it: the parts of its key in network byte order, each padded to
// four bytes.
type Element = nft.Element

// Chain is a chain of rules. It is a base chain if Hook is set.
type Chain = nft.Chain

// Hook is the attachment point of a base chain.
type Hook = nft.Hook

// Rule is an nftables rule, in text and wire form.
type Rule = nft.Rule

// ErrOwned means that another process owns one of our tables: a second daemon, or a process that took it while no
// daemon was running.
var ErrOwned = nft.ErrOwned

// ClientPorts returns the first ephemeral port of the namespace at path (net.ipv4.ip_local_port_range).
func ClientPorts(path string) (uint16, error) { return flowlog.ClientPorts(path) }

// Meter reads the counters and fill levels of the seen and denied sets of one namespace.
type Meter = flowlog.Meter

// Usage is the result of one reading of a [Meter].
type Usage = flowlog.Usage

// SetFill is the fill level of a dynamic set.
type SetFill = flowlog.SetFill

// EventKind is the kind of an [Event].
type EventKind = watch.Kind

// The kinds of events.
const (
	EventNftables = watch.Nftables
	EventLink     = watch.Link
	EventAddress  = watch.Address
	EventRoute    = watch.Route
	EventTraffic  = watch.Traffic // a qdisc or traffic control filter was added
	EventSysctl   = watch.Sysctl
	EventBlind    = watch.Blind // messages were lost, so anything may have changed
)

// Event is a change that another process made in a workload's namespace.
type Event = watch.Change

// Watch reports the changes that other processes make in one namespace.
type Watch = nswatch.Watch

// CanaryTable is an empty inet table without an owner. Its deletion reveals a flush of the ruleset, which skips owned
// tables.
const CanaryTable = nswatch.CanaryTable

// The names of tables, and the parameters of the flow log.
const (
	TableName   = nftnames.TableName
	GuardPrefix = nftnames.GuardPrefix
	LogGroup    = nftnames.LogGroup
	LogSnapLen  = nftnames.LogSnapLen
)

// The prefixes of log messages.
const (
	PrefixOutAllow = nftnames.PrefixOutAllow
	PrefixOutAlert = nftnames.PrefixOutAlert
	PrefixOutDeny  = nftnames.PrefixOutDeny
	PrefixInAllow  = nftnames.PrefixInAllow
	PrefixInAlert  = nftnames.PrefixInAlert
	PrefixInDeny   = nftnames.PrefixInDeny
	PrefixSpoof    = nftnames.PrefixSpoof
	PrefixRaw      = nftnames.PrefixRaw
)

// The names of counters.
const (
	CounterOverflow = nftnames.CounterOverflow // packets whose key did not fit into a seen or denied set
	CounterStray    = nftnames.CounterStray    // TCP segments that belong to no allowed connection
	CounterSpoofed  = nftnames.CounterSpoofed  // dropped frames with a spoofed source address
	CounterRaw      = nftnames.CounterRaw      // dropped frames that bypassed the rules in the namespace
	CounterLate     = nftnames.CounterLate     // the resets that the kernel sends for revoked connections
)

// The sizes of dynamic sets, and their timeouts in seconds.
const (
	SeenSize         = nftnames.SeenSize
	DeniedSize       = nftnames.DeniedSize
	UDPPendingSize   = nftnames.UDPPendingSize
	ReplyAllowedSize = nftnames.ReplyAllowedSize
	UDPCacheSize     = nftnames.UDPCacheSize
	SeenTimeout      = nftnames.SeenTimeout
	DeniedTimeout    = nftnames.DeniedTimeout
	UDPCacheTimeout  = nftnames.UDPCacheTimeout
	UDPTimeout       = nftnames.UDPTimeout
)

// SeenSet returns the name of the dynamic set of allowed connections in one direction and family (4 or 6). Its key is
// peer . protocol . server port.
func SeenSet(dir policy.Direction, family int) string { return nftnames.SeenSet(dir, family) }

// DeniedSet returns the name of the dynamic set of denied connections, or of alerted ones in alert mode. It has the key
// of [SeenSet], and counts packets.
func DeniedSet(dir policy.Direction, family int) string { return nftnames.DeniedSet(dir, family) }

// Types that describe the rules of one workload.
type (
	// Spec has all inputs of a workload's ruleset: its mode, its policy and its interfaces. Equal specs compile to
	// equal rulesets.
	Spec = ruleset.Spec
	// Interface is one interface of a workload's namespace.
	Interface = ruleset.Interface
	// Protected lists the enforcing workloads, which frames with a spoofed source may neither reach nor impersonate.
	Protected = ruleset.Protected
	// Detour selects the hooks of a guard on the node.
	Detour = ruleset.Detour
	// Ruleset is the tables of one workload: the one in its namespace, followed by its guards. It is immutable.
	Ruleset = ruleset.Ruleset
)

// The hooks of a guard.
const (
	NoDetour  = ruleset.NoDetour  // the netdev hooks of the veth
	ToBridge  = ruleset.ToBridge  // the hooks of the bridge that the veth is a port of
	ToRouting = ruleset.ToRouting // the inet hooks
)

// Compile returns the ruleset of a workload. It performs no I/O.
func Compile(spec Spec) *Ruleset { return ruleset.Compile(spec) }

// Diff returns the changes that transform the ruleset have into want, in the order in which they must be applied. have
// may be nil.
func Diff(have, want *Ruleset) []Change { return ruleset.Diff(have, want) }

// Types of permissions by DNS name.
type (
	// Answers reads the DNS responses that wait in a workload's namespace. See [OpenAnswers].
	Answers = dnsgate.Answers
	// AnswersStats counts DNS responses.
	AnswersStats = dnsgate.AnswersStats
	// Learned is the permissions that one address has because of its DNS names. See [Namespace.Learn].
	Learned = dnsgate.Learned
)

const (
	// AnswerQueue is the kernel queue in which DNS responses wait, in each workload's namespace.
	AnswerQueue = ruleset.AnswerQueue
	// PrefixAnswer is the log prefix of the DNS responses that a guard sees.
	PrefixAnswer = ruleset.PrefixAnswer
)

// AnswerGroup returns the NFLOG group to which the guard of an interface logs DNS responses.
func AnswerGroup(ifc Interface) uint16 { return ruleset.AnswerGroup(ifc) }

// Types of traces.
type (
	// Trace sends one packet and reports the rules that it matched. See [OpenTrace].
	Trace = trace.Trace
	// Arrival is the server's half of a Trace whose probe another node sends. See [OpenArrival].
	Arrival = trace.Arrival
	// Probe is the first packet of a connection.
	Probe = trace.Probe
	// Traced is the result of a Trace.
	Traced = trace.Traced
	// Step is the result of a probe at one [Stage], with the rule that decided it.
	Step = trace.Step
	// Stage is one of the four points at which a packet between two workloads is filtered.
	Stage = trace.Stage
	// Fate is the outcome of a probe at one [Stage].
	Fate = trace.Fate
)

// The stages of a trace, in the order of the packet.
const (
	AtClient      = trace.AtClient
	AtClientGuard = trace.AtClientGuard
	AtServerGuard = trace.AtServerGuard
	AtServer      = trace.AtServer
)

// The fates of a probe.
const (
	NotReached = trace.NotReached
	Passed     = trace.Passed
	Dropped    = trace.Dropped
	NotHere    = trace.NotHere // the stage is on another node
)

// TraceTable is the name of the temporary table that a trace creates in each network namespace.
const TraceTable = trace.TraceTable

// MasqueradeTable is the name of the node's table for masqueraded clients. A table that replaces an earlier one may
// have a numeric suffix.
const MasqueradeTable = nodefilter.MasqueradeTable
