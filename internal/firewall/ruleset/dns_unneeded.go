package ruleset

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/dnsmatch"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A DNS datagram that no rule can need does not wait for the daemon. That is one without answers, and one for a local
// name whose first answer is no alias. The namespace and its guard sort datagrams with the same chain:
//
//	answers → answers_sort → answers_needed      logged and queued
//	                       → answers_unneeded    only logged
//
// Unneeded responses have log groups of their own, so that they cannot displace the copy of a response that waits.
const (
	sortChainName     = "answers_sort"
	neededChainName   = "answers_needed"
	unneededChainName = "answers_unneeded"

	// UnneededEmbeddedGroup is the NFLOG group, in a workload's namespace, of the unneeded responses of [EmbeddedResolver].
	UnneededEmbeddedGroup = 4715

	// SingleLabels is the value of [Spec.LocalDomain] for local names without a domain, such as those of Docker.
	SingleLabels = "."
)

// UnneededGroup returns the NFLOG group of an interface's unneeded responses in the node's namespace; compare [AnswerGroup].
func UnneededGroup(ifc Interface) uint16 { return 1<<13 + uint16(ifc.HostIndex)&0x1fff }

// LocalDomain returns the value of [Spec.LocalDomain] for a search list, in a container of an engine or in a pod.
func LocalDomain(search []string, ofEngine bool) string {
	switch {
	case slices.Contains(search, dnsmatch.PodmanDomain):
		return dnsmatch.PodmanDomain
	case ofEngine:
		return SingleLabels
	}
	return cmp.Or(identity.ClusterDomainOf(search), dnsmatch.ClusterDomain)
}

// sortsAnswers reports whether datagrams pass the chain that sorts them.
func (spec Spec) sortsAnswers() bool { return spec.LocalDomain != "" && spec.queuesDNS() }

// unneededDomain returns the domain whose names skip the queue. It is empty if a rule may need one of them.
func (spec Spec) unneededDomain() string {
	isLocal := func(e policy.NameEntry) bool { return mayMatchIn(e.Name, spec.LocalDomain) }
	if !spec.sortsAnswers() || slices.ContainsFunc(spec.Sides.Egress.Names, isLocal) {
		return ""
	}
	return spec.LocalDomain
}

// mayMatchIn reports whether a pattern may match a name in a domain; see [policy.MatchesName].
func mayMatchIn(pattern, domain string) bool {
	if domain == SingleLabels {
		return !strings.Contains(pattern, ".")
	}
	patterns, labels := strings.Split(pattern, "."), strings.Split(domain, ".")
	for i := 1; i <= min(len(patterns), len(labels)); i++ {
		if matches, _ := path.Match(patterns[len(patterns)-i], labels[len(labels)-i]); !matches {
			return false
		}
	}
	return true
}

// Offsets from the start of the UDP header.
const (
	answerCountAt = 14
	questionAt    = 20
)

// longestLocalPrefix limits the part of a name before its domain. Each length needs rules, and longer names wait.
const longestLocalPrefix = 80

type sortChainKey struct {
	domain  string
	records bool
}

var sortChains nft.Interner[sortChainKey, nft.Chain]

// sortChain returns the chain that separates the needed datagrams from the others. It must not be modified.
// records is the value of [nft.Chain.Records] of the chains that it leads to.
func (spec Spec) sortChain(records bool) *nft.Chain {
	domain := spec.unneededDomain()
	return sortChains.Get(sortChainKey{domain, records}, func() *nft.Chain {
		c := &nft.Chain{Name: sortChainName, Records: records}
		unneeded := GoTo(unneededChainName)
		c.Add("no answers", equalBytes(answerCountAt, 0, 0), unneeded)

		// nftables cannot follow the labels of a name, so each possible end has rules. After the name come its type, the
		// class IN, and the first answer. That begins with a pointer to the name, or with a copy of it.
		for _, name := range localNames(domain) {
			classAt, answerAt := name.end+2, name.end+4
			c.Add("", append(slices.Clip(name.match), equalBytes(classAt, 0, 1, 0xc0, 12), isNoAlias(answerAt+2), unneeded)...)
			if typeAt := answerAt + name.end - questionAt; typeAt <= maxOffset {
				beginsWithLabel := maskedBytes(classAt, []byte{0xff, 0xff, 0xc0}, 0, 1, 0)
				c.Add("", append(slices.Clip(name.match), beginsWithLabel, isNoAlias(typeAt), unneeded)...)
			}
		}
		c.Add("", GoTo(neededChainName))
		return c
	})
}

// localName matches the questions for the local names of one length.
type localName struct {
	match []nft.Clause
	end   int // the offset after the name
}

func localNames(domain string) (out []localName) {
	const longestLabel, registerSize = 63, 16
	switch domain {
	case "":
		return nil
	case SingleLabels:
		for size := 1; size <= longestLabel; size++ {
			rootAt := questionAt + 1 + size
			out = append(out, localName{[]nft.Clause{equalBytes(questionAt, byte(size)), equalBytes(rootAt, 0)}, rootAt + 1})
		}
		return out
	}

	var suffix []byte
	for label := range strings.SplitSeq(domain, ".") {
		suffix = append(append(suffix, byte(len(label))), label...)
	}
	suffix = append(suffix, 0)
	const afterName = 8 // the type, the class, a pointer and the answer's type
	for at := questionAt + 2; at <= min(questionAt+longestLocalPrefix, maxOffset-len(suffix)-afterName); at++ {
		name := localName{end: at}
		for part := range slices.Chunk(suffix, registerSize) {
			name.match = append(name.match, equalBytes(name.end, part...))
			name.end += len(part)
		}
		out = append(out, name)
	}
	return out
}

// isNoAlias matches the type of a record that leads to no other name which a rule could allow. The types after AAAA
// include SRV and DNAME.
func isNoAlias(typeAt int) nft.Clause {
	const cname, aaaa = 5, 28
	f := transportField(typeAt, 2)
	return nft.Clause{
		Text:  fmt.Sprintf("%s <= %#x %[1]s != %#[3]x", f.Text, aaaa, cname),
		Exprs: []expr.Any{f.Load(1), &expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: []byte{0, aaaa}}, Unequal(0, cname)},
	}
}

// sortingChains returns the chains that sort datagrams in the namespace.
func (spec Spec) sortingChains() []*nft.Chain {
	if !spec.sortsAnswers() {
		return nil
	}
	needed, unneeded := &nft.Chain{Name: neededChainName}, &nft.Chain{Name: unneededChainName}
	if spec.readsEmbedded() {
		needed.Add("", fromEmbedded(), spec.answerLimit(), logAnswer(EmbeddedGroup))
		unneeded.Add("", fromEmbedded(), AtMost(labelsPerSecond), logAnswer(UnneededEmbeddedGroup))
	}
	needed.Add("", GoTo(queueChainName))
	if !IsGuarded(spec) {
		unneeded.Add("", OnLoopback(false), Return())
		unneeded.Add("", AtMost(labelsPerSecond), logAnswer(InsideGroup))
	}
	return []*nft.Chain{spec.sortChain(false), needed, unneeded}
}

// sortingChains returns the chains that sort datagrams on their way to the workload.
func (g guard) sortingChains() []*nft.Chain {
	if !g.spec.sortsAnswers() {
		return nil
	}
	needed, unneeded := &nft.Chain{Name: neededChainName, Records: true}, &nft.Chain{Name: unneededChainName, Records: true}
	needed.Add("", g.spec.answerLimit(), logAnswer(AnswerGroup(g.ifc)))
	unneeded.Add("", AtMost(labelsPerSecond), logAnswer(UnneededGroup(g.ifc)))
	return []*nft.Chain{g.spec.sortChain(true), needed, unneeded}
}
