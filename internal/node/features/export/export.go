// Package export sends the history of a node to the sinks that have "flows: true".
//
// The files of the history are the queue, and each sink has a stored position in them. So an outage of a receiver costs
// no memory and displaces no alert. A position advances only after the receiver has accepted the rows, so a row may
// arrive twice, with the same ID.
package export

import (
	"context"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

// lastDeliveries limits the time spent on deliveries during shutdown. The next daemon sends the rest.
const lastDeliveries = 5 * time.Second

// Exporter runs one sender for each sink.
type Exporter struct {
	env      env.Env
	streams  []record.Stream
	progress func() record.Progress
	stopWait time.Duration // see lastDeliveries
}

// New creates the Exporter.
func New(e env.Env, history *record.Recorder) *Exporter {
	return &Exporter{e, history.Streams, history.Progress, lastDeliveries}
}

// Open starts the senders. Call stop after the history has written its last batch, because the node may never return.
func (x *Exporter) Open() (stop func(), err error) {
	var senders []*sender
	for _, cfg := range x.env.Config.Sinks {
		if !cfg.Flows {
			continue
		}
		s, err := x.newSender(cfg)
		if err != nil {
			return nil, err
		}
		senders = append(senders, s)
	}

	ctx, cancel := context.WithCancel(context.Background())
	stopping := make(chan struct{})
	var running sync.WaitGroup
	for _, s := range senders {
		running.Go(func() { s.run(ctx, stopping) })
	}
	return func() {
		defer cancel()
		defer time.AfterFunc(x.stopWait, cancel).Stop()
		close(stopping)
		running.Wait()
	}, nil
}
