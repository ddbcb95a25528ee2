// Package state decides verdicts and modes. A [State] combines policies, modes, quarantines and identities; the daemon,
// previews and the command line all evaluate connections through it, so that they agree.
//
// The package does no I/O. Its values are immutable: methods that change one return a copy.
//
// A plan replaces policies and modes in one step, so a reconcile cannot pair new policies with old modes. Identities
// change independently, and each snapshot gets the current view.
//
// An unreadable policy gets a stand-in (stand_ins.go), which reads it as a native policy without its Allow rules,
// because a later kind may give them another meaning. Running workloads keep their rules instead, so that a rollback
// cuts no traffic.
//
// The emergency switch covers modes instead of deleting them (switch.go). Lifting it writes no mode, so it cannot undo
// a change that the node has missed.
package state
