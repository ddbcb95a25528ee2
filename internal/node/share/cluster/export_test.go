package cluster

import "testing"

// NewTestMember returns a member that has not joined, on a node without workloads.
// It is set in setup_test.go, because the tests in this package cannot import nodetest.
var NewTestMember func(t *testing.T, name string) *Member
