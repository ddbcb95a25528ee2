// These tests replace whole nodes, which share a clock that the test sets. They do not run under the race detector.
package ledger_test
