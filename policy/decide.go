package policy

// found is the result of decide: a policy rule, a built-in rule, or the default.
type found struct {
	allow   bool
	rule    *rule
	builtIn string
	passed  *rule // the Pass rule of the admin tier, if one matched
}

// decide returns the first rule that matches. Matches weaker than least are ignored; see [matchKind].
//
// It tries the built-in rules that no policy overrides, the admin tier and the namespace tier, in that order. If none of
// them decides, an isolated workload may only use DNS. For any other workload, the baseline tier and the default follow.
//
// The Kubernetes documentation says: "Network policies do not conflict; they are additive. If any policy or policies apply
// to a given pod for a given direction, the connections allowed in that direction from that pod is the union of what the
// applicable policies allow."
func (l *orderedRules) decide(q *query, least matchKind) found {
	switch rule := alwaysAllowed(q); {
	case rule == BuiltInSelf && q.service:
		return l.decideSelf(q, least)
	case rule == BuiltInNode && l.closer != nil:
		return l.decideNode(q, least)
	case rule != "":
		return found{allow: true, builtIn: rule}
	}
	f := l.decideByTiers(q, least)
	if r := l.resolverDenial(q, f); r != nil {
		return found{rule: r}
	}
	return f
}

// decideByTiers is the part of [orderedRules.decide] that policies control.
func (l *orderedRules) decideByTiers(q *query, least matchKind) found {
	var f found
	if r := first(l.admin, q, least); r != nil {
		if r.action != ActionPass {
			return found{allow: r.action == ActionAllow, rule: r}
		}
		f.passed = r
	}
	if r := first(l.spaces, q, least); r != nil {
		f.allow = r.action == ActionAllow
		f.rule = r
		return f
	}
	if l.isolated() {
		if isDNS(q) {
			f.allow = true
			f.builtIn = BuiltInDNS
		}
		return f
	}
	if r := first(l.baseline, q, least); r != nil {
		// A Pass rule allows here, because the baseline is the last tier and the default after it allows.
		f.allow = r.action != ActionDeny
		f.rule = r
		return f
	}
	// The default allows. It counts as a match by address, so it does not apply if the caller asks for a stronger match.
	f.allow = least == byAddress
	return f
}

// decideSelf decides a workload's connection to itself through a Service. NetworkPolicies do not
// apply.
//
// "A Pod connecting to its own Pod IP is not subject to CNP. A Pod connecting to a Service IP that
// the service proxy load-balances back to the same Pod is subject to ClusterNetworkPolicy."
// (Network Policy API, api-overview)
func (l *orderedRules) decideSelf(q *query, least matchKind) found {
	f := found{allow: true, builtIn: BuiltInSelf}
	r := first(l.admin, q, least)
	if (r == nil || r.action == ActionPass) && !l.isolated() {
		r = first(l.baseline, q, least)
	}
	if r != nil && r.action != ActionPass {
		f = found{allow: r.action == ActionAllow, rule: r}
	}
	return f
}

// first returns the first rule whose match is at least as strong as least, or nil.
func first(rules []*rule, q *query, least matchKind) *rule {
	for _, r := range rules {
		if r.match(q) >= least {
			return r
		}
	}
	return nil
}
