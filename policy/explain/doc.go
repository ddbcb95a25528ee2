// Package explain lists the rules that match or nearly match a connection, and suggests a change that would allow it.
//
// The package has no matching logic of its own, so it cannot disagree with enforcement. It evaluates each rule in a
// separate policy.Set with one modification at a time, such as without its ports, a label or an exception. It proposes
// a change only if the set then allows the connection.
package explain
