package observe

import (
	"testing"
	"time"
)

// NewTestObserver returns the observer of a node without workloads.
// It is set in setup_test.go, because the tests in this package cannot import nodetest.
var NewTestObserver func(t *testing.T, now *time.Time) *Observer
