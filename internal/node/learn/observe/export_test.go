package observe

import (
	"testing"
	"time"
)

// NewTestObserver returns the observer of a node without workloads.
// It is set in setup_test.go, because the tests in this package cannot import nodetest.
var NewTestObserver func(t *testing.T, now *time.Time) *Observer

// AssumeRules makes an observer believe that the workloads of a node have their rules.
func (ob *Observer) AssumeRules(node string) { ob.hooks.Cluster = observing{ob.hooks.Cluster, node} }

type observing struct {
	EdgeExchange
	node string
}

func (o observing) Observers() map[string]bool { return map[string]bool{o.node: true} }
