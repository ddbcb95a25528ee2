// These tests replace whole nodes, which share a clock that the test sets.
package ledger_test
