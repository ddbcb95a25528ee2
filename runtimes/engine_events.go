package runtimes

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
)

// Change is an event in the life of a container.
type Change int

const (
	Runs   Change = iota // it was already running
	Starts               // it has just started
	Ends
	Connects // it was connected to a network
)

// follow reports the running containers, calls ready, and then reports each [Change] of a container. It returns
// when ctx ends or the engine stops.
func (e engine) follow(ctx context.Context, ready func(), notify func(id string, c Change)) error {
	events, err := e.subscribe(ctx) // first, so that no start is missed
	if events == nil || err != nil {
		return err
	}
	defer events.Close()
	ids, err := e.running(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		notify(id, Runs)
	}
	ready()
	return e.readChanges(events, notify)
}

// changeByAction has the actions of the events that are followed.
var changeByAction = map[string]Change{"start": Starts, "die": Ends, "connect": Connects}

// subscribe opens the stream of events. It returns nil for status 404.
func (e engine) subscribe(ctx context.Context) (io.ReadCloser, error) {
	filters, err := json.Marshal(map[string][]string{
		"type":  {"container", "network"},
		"event": slices.Collect(maps.Keys(changeByAction)),
	})
	if err != nil {
		return nil, err
	}
	query := url.Values{"filters": {string(filters)}}
	return e.open(ctx, "/events?"+query.Encode())
}

// readChanges calls notify for each event of a container, until the stream ends.
func (e engine) readChanges(events io.Reader, notify func(id string, c Change)) error {
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, maxEvents)
	for lines.Scan() {
		var ev struct {
			event
			Action string
		}
		if err := json.Unmarshal(lines.Bytes(), &ev); err != nil {
			return fmt.Errorf("%s: events: %w", e.name, err)
		}
		id := ev.Actor.ID
		if ev.Type == "network" {
			id = ev.Actor.Attributes["container"]
		}
		if change, known := changeByAction[ev.Action]; known && id != "" {
			notify(id, change)
		}
	}
	return lines.Err()
}
