// Package explain lists the rules that match or nearly match a connection and suggests the change that would allow
// it.
//
// Nothing here matches by itself. A rule is tried in a set of its own with one thing of it changed at a
// time (its ports left out, a label not asked for, an except dropped), and policy.Set answers; so it
// cannot disagree with what is enforced. A change is proposed only if with it the set allows.
package explain
