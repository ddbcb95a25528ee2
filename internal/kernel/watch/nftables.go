package watch

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netlink"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
)

const (
	// maxPhrases limits the description of one transaction.
	maxPhrases = 6
	// maxTables limits the tables listed for one transaction.
	maxTables = 16

	headerSize = 4 // struct nfgenmsg: family, version, generation

	// Source: enum nft_gen_attributes in uapi/linux/netfilter/nf_tables.h.
	genProcPID  = 2 // the ID of the thread, in the initial PID namespace
	genProcName = 3
)

// Transactions reports the changes that other programs make to the ruleset. It collects the messages of a transaction
// until the last one identifies its author.
type Transactions struct {
	Canary string                             // family and name of a table that only other programs delete
	Own    func(port uint32, thread int) bool // reports whether a transaction is Bulkhead's

	now transaction
}

// transaction has the messages of one transaction so far.
type transaction struct {
	generation uint16 // the generation of the resulting ruleset; zero before the first message
	change     Change
	phrases    []string
	tables     []string // the affected tables; a length of maxTables+1 means that there are too many to list
	last       phrase
	count      int // the number of repetitions of the last phrase
	more       int // phrases beyond maxPhrases
}

// Forget discards the current transaction after messages were lost.
func (t *Transactions) Forget() { t.now = transaction{} }

// Read processes an nftables event. If it ends a transaction of another program, Read returns the change and true.
func (t *Transactions) Read(m netlink.Message) (c Change, foreign bool) {
	if m.Kind>>8 != unix.NFNL_SUBSYS_NFTABLES || len(m.Body) < headerSize {
		return c, false
	}
	// A new generation starts a new transaction, even if the last message of the previous one was lost.
	if g := binary.BigEndian.Uint16(m.Body[2:]); t.now.generation != g {
		t.now = transaction{generation: g}
	}
	if m.Kind&0xff != unix.NFT_MSG_NEWGEN {
		t.now.note(m, t.Canary)
		return c, false
	}
	defer t.Forget()
	return t.end(m)
}

// verbs describes the messages that report a change.
var verbs = map[uint16]struct{ noun, verb string }{
	unix.NFT_MSG_NEWTABLE:     {"table", "added"},
	unix.NFT_MSG_DELTABLE:     {"table", "deleted"},
	unix.NFT_MSG_NEWCHAIN:     {"chain", "added"},
	unix.NFT_MSG_DELCHAIN:     {"chain", "deleted"},
	unix.NFT_MSG_NEWRULE:      {"rule", "added"},
	unix.NFT_MSG_DELRULE:      {"rule", "deleted"},
	unix.NFT_MSG_NEWSET:       {"set", "added"},
	unix.NFT_MSG_DELSET:       {"set", "deleted"},
	unix.NFT_MSG_NEWSETELEM:   {"element", "added"},
	unix.NFT_MSG_DELSETELEM:   {"element", "deleted"},
	unix.NFT_MSG_NEWOBJ:       {"object", "added"},
	unix.NFT_MSG_DELOBJ:       {"object", "deleted"},
	unix.NFT_MSG_NEWFLOWTABLE: {"flowtable", "added"},
	unix.NFT_MSG_DELFLOWTABLE: {"flowtable", "deleted"},
}

// FamilyName returns nft's name for a table family.
func FamilyName(family byte) string {
	return map[byte]string{1: "inet", 2: "ip", 3: "arp", 5: "netdev", 7: "bridge", 10: "ip6"}[family]
}

// note adds one message of a transaction.
func (c *transaction) note(m netlink.Message, canary string) {
	v, ok := verbs[m.Kind&0xff]
	if !ok {
		return
	}
	var attrs [8][]byte // by type; only types 1 to 7 are read
	for kind, data := range netlink.Attributes(m.Body[headerSize:]) {
		if int(kind) < len(attrs) {
			attrs[kind] = data
		}
	}
	table := FamilyName(m.Body[0]) + " " + netlink.Text(attrs[1]) // NFTA_*_TABLE and NFTA_TABLE_NAME are 1
	name := ""
	switch v.noun {
	case "chain":
		name = netlink.Text(attrs[unix.NFTA_CHAIN_NAME])
	case "rule", "set", "element", "object", "flowtable": // NFTA_RULE_CHAIN, NFTA_*_NAME
		name = netlink.Text(attrs[2])
	}
	if len(c.tables) <= maxTables && !slices.Contains(c.tables, table) {
		c.tables = append(c.tables, table)
	}
	c.change.Table = cmp.Or(c.change.Table, table)
	if c.change.Chain == "" && (v.noun == "chain" || v.noun == "rule") {
		c.change.Chain = name
	}
	if table == canary && m.Kind&0xff == unix.NFT_MSG_DELTABLE {
		c.change.Flushed = true
		return
	}
	object := table + " " + name
	switch v.noun {
	case "table":
		object = table
	case "chain":
		object += hookText(m.Body[0], attrs[unix.NFTA_CHAIN_HOOK])
	case "rule":
		object = "chain " + object
	case "element":
		object = "set " + object
	}
	c.addPhrase(phrase{noun: v.noun, object: object, verb: v.verb})
}

// phrase describes a change of one object, or of several in the same chain or set.
type phrase struct {
	noun   string // the kind of object
	object string // its name; for a rule or an element, the chain or set that contains it
	verb   string
}

func (p phrase) text(n int) string {
	switch {
	case p.noun != "rule" && p.noun != "element":
		return fmt.Sprintf("%s %s was %s", p.noun, p.object, p.verb)
	case n > 1:
		return fmt.Sprintf("%d %ss of %s were %s", n, p.noun, p.object, p.verb)
	case p.noun == "element":
		return fmt.Sprintf("an element of %s was %s", p.object, p.verb)
	}
	return fmt.Sprintf("a rule of %s was %s", p.object, p.verb)
}

// addPhrase adds a phrase, or counts a repetition of the previous one.
func (c *transaction) addPhrase(p phrase) {
	if p != c.last {
		c.flush()
		c.last = p
	}
	c.count++
}

// flush ends the phrase that is being counted.
func (c *transaction) flush() {
	switch {
	case c.count == 0: // there is no such phrase
	case len(c.phrases) < maxPhrases:
		c.phrases = append(c.phrases, c.last.text(c.count))
	default:
		c.more++
	}
	c.count = 0
}

// end completes a transaction. foreign is false for one of Bulkhead's.
func (t *Transactions) end(gen netlink.Message) (c Change, foreign bool) {
	c = t.now.change
	c.Kind = Nftables
	c.PID = int(nft.BE32(nft.Find(gen.Body[headerSize:], genProcPID)))
	c.Process = netlink.Text(nft.Find(gen.Body[headerSize:], genProcName))
	if t.Own(gen.Port, c.PID) {
		return c, false
	}
	if len(t.now.tables) <= maxTables {
		c.Tables = strings.Join(t.now.tables, "\n")
	}
	t.now.flush()
	phrases := t.now.phrases
	if c.Flushed {
		phrases = append([]string{"the ruleset was flushed, or table " + t.Canary + " deleted"}, phrases...)
	}
	if t.now.more > 0 {
		phrases = append(phrases, fmt.Sprintf("and %d more", t.now.more))
	}
	c.What = cmp.Or(strings.Join(phrases, ", "), "the ruleset was changed")
	return c, true
}

// The hook names of the IP families and of netdev.
//
// Source: enum nf_inet_hooks and nf_dev_hooks in uapi/linux/netfilter.h.
var (
	hooks       = [...]string{"prerouting", "input", "forward", "output", "postrouting", "ingress"}
	netdevHooks = [...]string{"ingress", "egress"}
)

// hookText describes the hook of a base chain: " (hook output, priority -300)".
func hookText(family byte, nested []byte) string {
	if nested == nil {
		return ""
	}
	number := nft.BE32(nft.Find(nested, unix.NFTA_HOOK_HOOKNUM))
	priority := nft.BE32(nft.Find(nested, unix.NFTA_HOOK_PRIORITY))
	names := hooks[:]
	if FamilyName(family) == "netdev" {
		names = netdevHooks[:]
	}
	name := "?"
	if int(number) < len(names) {
		name = names[number]
	}
	return fmt.Sprintf(" (hook %s, priority %d)", name, int32(priority))
}
