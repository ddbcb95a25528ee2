package trafficcmd

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

const (
	// lateFlow is the longest time from a packet to its flow. With --since, the stream begins that long before the list.
	lateFlow = 15 * time.Second
	// otherEndWait is how long a streamed flow waits for the report of its other end. The daemon polls other nodes every second.
	otherEndWait = 2 * time.Second
	// reconnectEvery is the pause between two attempts to reach a daemon that has stopped.
	reconnectEvery = time.Second
)

// flowStream passes flows to receive until ctx ends.
type flowStream func(ctx context.Context, receive func(api.Flow) error) error

// followFlows streams the selected flows, also across restarts of the daemon. With --since, the recorded ones come first.
func (a *app) followFlows(ctx context.Context, flags flowFlags, q api.RecordQuery) error {
	filter, err := a.newCallFilter(q, flags.hasPeriod())
	if err != nil {
		return err
	}
	shown := &shownFlows{from: time.Now(), last: map[sumKey]time.Time{}, print: a.streamPrinter(flags.hasPeriod())}
	show, past := shown.show, flags.Limit

	if flags.hasPeriod() {
		shown.from = shown.from.Add(-lateFlow)
		listed := shown.overlap()
		if err := a.listFlows(ctx, flags, q, listed.showRows); err != nil {
			return err
		}
		show, past = listed.showNew, recentRows
	} else if _, err := a.RawClient().Generation(ctx, 0); isOutage(err) {
		return err // only a daemon that has answered is waited for
	}

	err = a.streamFlows(ctx, filter, flags, past, show)
	for ctx.Err() == nil && !shown.failed && isOutage(err) {
		a.Warn("the daemon has stopped or is unreachable; the flows continue when it returns")
		if !cli.Sleep(ctx, reconnectEvery) {
			return ctx.Err()
		}
		var listed *listedFlows
		if listed, err = a.listMissed(ctx, flags, q, shown); err == nil {
			err = a.streamFlows(ctx, filter, flags, recentRows, listed.showNew)
		}
	}
	return err
}

// streamFlows shows the newest flows, as many as past, and then each new one until the stream ends.
func (a *app) streamFlows(ctx context.Context, filter *callFilter, flags flowFlags, past int, show func(api.Flow) error) error {
	ask := filter.flowQuery(flags.FlowQuery)
	ask.Limit = past
	var follow flowStream = func(ctx context.Context, receive func(api.Flow) error) error {
		return a.Client().FollowFlows(a.Scope(ctx, a.WarnMissing), ask, receive)
	}
	if filter.stricterVerdicts() != nil {
		if past > 0 { // the daemon would count the flows that the filter omits
			ask.Limit = max(past, recentRows)
		}
		return filter.judgeStream(ctx, follow, past, show)
	}
	return follow(ctx, func(f api.Flow) error {
		if !filter.isCandidate(&f) {
			return nil
		}
		return show(f)
	})
}

// streamPrinter returns the function that prints the next flow of a stream.
func (a *app) streamPrinter(dated bool) func(api.Flow) error {
	formatTime := cli.Clock
	if dated {
		formatTime = history.FormatTime
	}
	show := func(f api.Flow) error { return a.PrintNext(f, func() string { return a.flowLine(f, formatTime) }) }
	switch a.Output {
	case "table", "wide":
		return oncePerConnection(show)
	case "csv":
		out := flowPrinter{app: a}
		return func(f api.Flow) error { return out.print([]api.Flow{f}, false) }
	}
	return show
}

// listedFlows continues a list with a stream that overlaps it.
type listedFlows struct {
	from time.Time            // the list has all earlier flows
	last map[sumKey]time.Time // the ends of its rows after that
	show func(api.Flow) error
}

func (l *listedFlows) showRows(rows []api.Flow, _ bool) error {
	for _, f := range rows {
		if key := keyOf(f); !f.Last.Before(l.from) {
			l.last[key] = ordered.Later(l.last[key], f.Last)
		}
		if err := l.show(f); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether the list covers the beginning of a flow.
func (l *listedFlows) has(f api.Flow) bool {
	return f.Time.Before(l.from) || !f.Time.Truncate(time.Millisecond).After(l.last[keyOf(f)])
}

func (l *listedFlows) showNew(f api.Flow) error {
	if l.has(f) {
		return nil
	}
	return l.show(f)
}

// judgeStream shows the selected flows of a stream that has all reports. It judges them in batches, each when the
// next one is complete. Of the flows from before its start, it shows the newest, as many as past unless that is 0.
func (c *callFilter) judgeStream(ctx context.Context, follow flowStream, past int, show func(api.Flow) error) error {
	began := time.Now()
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	flows, ended := make(chan api.Flow), make(chan error, 1)
	reader.Go(func() {
		ended <- follow(ctx, func(f api.Flow) error {
			select {
			case flows <- f:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})

	var judged, due, newest []api.Flow
	advance := func() error {
		stricter := stoppedOf(slices.Concat(judged, due, newest))
		candidates := slices.DeleteFunc(slices.Clone(due), func(f api.Flow) bool { return !c.isCandidate(&f) })
		judged, due, newest = due, newest, nil
		selected := c.judge(candidates, stricter)
		if earlier := sort.Search(len(selected), func(i int) bool { return selected[i].Time.After(began) }); past > 0 {
			selected = selected[max(0, earlier-past):]
		}
		for _, f := range selected {
			if err := show(f); err != nil {
				return err
			}
		}
		return nil
	}

	tick := time.NewTicker(otherEndWait)
	defer tick.Stop()
	for {
		select {
		case f := <-flows:
			newest = append(newest, f)
		case <-tick.C:
			if err := advance(); err != nil {
				return err
			}
		case cause := <-ended:
			due, newest = append(due, newest...), nil
			if err := advance(); err != nil {
				return err
			}
			return cause
		}
	}
}
