package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Limits of a Calico selector. Expanding it to alternatives can take exponential space.
const (
	maxSelectorLength = 16 << 10
	maxSelectorDepth  = 32
	maxAlternatives   = 256
	maxRequirements   = maxAlternatives * 32 // in all alternatives together
)

var errAlternatives = fmt.Errorf("expands to more than %d alternatives; simplify it", maxAlternatives)

const orchestratorKey = "projectcalico.org/orchestrator"

// selectorParser parses a Calico selector into alternatives, any of which must match. Negation is
// passed down to the requirements by De Morgan's laws. The first error stops the parser.
type selectorParser struct {
	rest       string
	namespaces bool // the selector is a namespaceSelector
	depth      int
	err        error
}

type selectorOptions struct {
	namespaces bool // the selector is a namespaceSelector
	negate     bool // return the alternatives of its negation
}

// parseSelector returns the alternatives of a selector. An empty selector matches everything.
func parseSelector(text string, opts selectorOptions) ([]term, error) {
	if len(text) > maxSelectorLength {
		return nil, fmt.Errorf("longer than %d bytes", maxSelectorLength)
	}
	p := &selectorParser{rest: strings.TrimSpace(text), namespaces: opts.namespaces}
	if p.rest == "" {
		return constant(!opts.negate), nil
	}
	terms := p.disjunction(opts.negate)
	if p.rest != "" {
		p.want("&& or ||")
	}
	if p.err != nil {
		return nil, p.err
	}
	return terms, nil
}

func (p *selectorParser) disjunction(not bool) []term { return p.sequence("||", not, p.conjunction) }
func (p *selectorParser) conjunction(not bool) []term { return p.sequence("&&", not, p.operand) }

func (p *selectorParser) sequence(op string, not bool, next func(bool) []term) []term {
	combine := either
	if (op == "&&") != not { // negation swaps the operators
		combine = both
	}
	terms := next(not)
	for p.accept(op) {
		var err error
		terms, err = combine(terms, next(not))
		p.err = cmp.Or(p.err, err)
	}
	return terms
}

func (p *selectorParser) operand(not bool) []term {
	for p.accept("!") {
		not = !not
	}
	if p.accept("(") {
		p.depth++
		if p.depth > maxSelectorDepth {
			p.err = fmt.Errorf("parentheses are nested more than %d deep", maxSelectorDepth)
		}
		terms := p.disjunction(not)
		p.depth--
		p.expect(")")
		return terms
	}
	word := p.label()
	if (word == "has" || word == "all" || word == "global") && p.accept("(") {
		terms := p.function(word, not)
		p.expect(")")
		return terms
	}
	r := p.comparison()
	r.key = p.key(word)
	r.not = r.not != not
	return []term{{r}}
}

func (p *selectorParser) function(name string, not bool) []term {
	switch {
	case name == "has":
		return []term{{{key: p.key(p.label()), op: opExists, not: not}}}
	case p.namespaces: // all() is everything in a namespace, and global() everything else
		if name == "global" {
			not = !not
		}
		return []term{{{key: namespaceName, op: opExists, not: not}}}
	case name == "global":
		p.err = errors.New("global() is valid only in a namespaceSelector")
	}
	return constant(!not)
}

func (p *selectorParser) comparison() requirement {
	switch {
	case p.accept("=="):
		return requirement{op: opIn, values: []string{p.quoted()}}
	case p.accept("!="):
		return requirement{op: opIn, values: []string{p.quoted()}, not: true}
	case p.accept("in"):
		return requirement{op: opIn, values: p.set()}
	case p.accept("not in"):
		return requirement{op: opIn, values: p.set(), not: true}
	}
	for _, op := range []operator{opContains, opPrefix, opSuffix} {
		if p.accept(string(op)) {
			return requirement{op: op, values: []string{p.quoted()}}
		}
	}
	p.want("==, !=, in, not in, contains, starts with or ends with")
	return requirement{}
}

func (p *selectorParser) set() []string {
	var values []string
	p.expect("{")
	for !p.accept("}") {
		values = append(values, p.quoted())
		if !p.accept(",") {
			p.expect("}")
			break
		}
	}
	return values
}

// key translates the labels that Calico adds to endpoints.
func (p *selectorParser) key(label string) string {
	label, inherited := strings.CutPrefix(label, "pcns.")
	if p.namespaces || inherited { // a label of the namespace
		if label == "projectcalico.org/name" {
			return namespaceName
		}
		return namespacePrefix + label
	}
	switch {
	case label == "projectcalico.org/namespace":
		return namespaceName
	case label == "projectcalico.org/serviceaccount", label == "pcsa.projectcalico.org/name":
		return serviceAccountKey
	case strings.HasPrefix(label, "pcsa."):
		return serviceAccountLabelPrefix + strings.TrimPrefix(label, "pcsa.")
	}
	return label
}

var (
	labelToken  = regexp.MustCompile(`^([-\w./]+)\s*`)
	quotedToken = regexp.MustCompile(`^(?:'([^']*)'|"([^"]*)")\s*`)
)

func (p *selectorParser) label() string  { return p.token(labelToken, "a label") }
func (p *selectorParser) quoted() string { return p.token(quotedToken, "a quoted value") }

func (p *selectorParser) token(pattern *regexp.Regexp, name string) string {
	m := pattern.FindStringSubmatch(p.rest)
	if m == nil {
		p.want(name)
		return ""
	}
	p.rest = p.rest[len(m[0]):]
	return strings.Join(m[1:], "")
}

// accept consumes the words if they come next, with any space after each.
func (p *selectorParser) accept(words string) bool {
	rest := p.rest
	for word := range strings.FieldsSeq(words) {
		after, ok := strings.CutPrefix(rest, word)
		if !ok || p.err != nil {
			return false
		}
		rest = strings.TrimSpace(after)
	}
	p.rest = rest
	return true
}

func (p *selectorParser) expect(token string) {
	if !p.accept(token) {
		p.want(strconv.Quote(token))
	}
}

func (p *selectorParser) want(expected string) {
	where := "at the end"
	if p.rest != "" {
		where = fmt.Sprintf("before %.30q", p.rest)
	}
	p.err = cmp.Or(p.err, fmt.Errorf("want %s %s", expected, where))
}
