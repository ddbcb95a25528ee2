package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/flowlog"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nswatch"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file is the public interface to the packages under internal/kernel.

// Op is what a change does.
type Op = nft.Op

// See package nft.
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

// Change is one step from what is there to what is wanted.
type Change = nft.Change

// Part is one part of a set's key.
type Part = nft.Part

// See package nft.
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

// ReaderConfig says which flow log to read.
type ReaderConfig = flowlog.ReaderConfig

// ReaderStats counts what came out of a flow log.
type ReaderStats = flowlog.ReaderStats

// Reader reads the flow log of one namespace.
type Reader = flowlog.Reader

// NewReader takes the log group of a namespace.
func NewReader(cfg ReaderConfig) (*Reader, error) { return flowlog.NewReader(cfg) }

// LogDelay is how much later than its packet a message is read, where nothing holds us up.
const LogDelay = flowlog.LogDelay

// Readers reads the flow logs of many namespaces with one goroutine, in turns.
type Readers = flowlog.Readers

// NewReaders makes an empty one.
func NewReaders() (*Readers, error) { return flowlog.NewReaders() }

// Place says in which network namespace a table lives.
type Place = nft.Place

// See package nft.
const (
	InWorkload = nft.InWorkload
	AtNode     = nft.AtNode
)

// Family is nftables' address family of a table (NFPROTO_*).
type Family = nft.Family

// See package nft.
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

// Chain is a base chain where Hook is set.
type Chain = nft.Chain

// Hook is where packets meet a base chain.
type Hook = nft.Hook

// Rule is one rule.
type Rule = nft.Rule

// ErrOwned says that another process holds a table of ours: another daemon, or somebody who took it while no daemon
// was running.
var ErrOwned = nft.ErrOwned

// ClientPorts is where the ports begin that the kernel gives to clients in the namespace at path
// (net.ipv4.ip_local_port_range).
func ClientPorts(path string) (uint16, error) { return flowlog.ClientPorts(path) }

// Meter reads back what packets did to the seen and denied sets of one namespace: how often known peers were met
// again, and how full the sets are.
type Meter = flowlog.Meter

// Usage is what one Read found.
type Usage = flowlog.Usage

// SetFill is how full a set is that packets fill.
type SetFill = flowlog.SetFill

// EventKind says what a Watch noticed.
type EventKind = nswatch.EventKind

// See package nswatch.
const (
	EventNftables = nswatch.EventNftables
	EventLink     = nswatch.EventLink
	EventAddress  = nswatch.EventAddress
	EventRoute    = nswatch.EventRoute
	EventTraffic  = nswatch.EventTraffic
	EventSysctl   = nswatch.EventSysctl
	EventBlind    = nswatch.EventBlind
)

// Event is something that happened in a workload's namespace and that we did not do.
type Event = nswatch.Event

// Watch notices what others change in one namespace.
type Watch = nswatch.Watch

// CanaryTable is an empty inet table without an owner, so that a flush of the ruleset deletes it and thereby tells
// of itself.
const CanaryTable = nswatch.CanaryTable

// See package nftnames.
const (
	TableName   = nftnames.TableName
	GuardPrefix = nftnames.GuardPrefix
	LogGroup    = nftnames.LogGroup
	LogSnapLen  = nftnames.LogSnapLen
)

// See package nftnames.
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

// See package nftnames.
const (
	CounterOverflow = nftnames.CounterOverflow
	CounterStray    = nftnames.CounterStray
	CounterSpoofed  = nftnames.CounterSpoofed
	CounterRaw      = nftnames.CounterRaw
	CounterLate     = nftnames.CounterLate
)

// See package nftnames.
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

// SeenSet names the dynamic set of connections seen in one direction and family (4 or 6): address of the peer .
func SeenSet(dir policy.Direction, family int) string { return nftnames.SeenSet(dir, family) }

// DeniedSet names the dynamic set of connections denied or, in alert mode, alerted: the same key as [SeenSet], with
// a counter of the packets it stands for.
func DeniedSet(dir policy.Direction, family int) string { return nftnames.DeniedSet(dir, family) }
