package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// Streams use server-sent events (https://html.spec.whatwg.org/multipage/server-sent-events.html). An event is the
// lines "event: NAME" and "data: JSON", followed by an empty line. A line that starts with a colon is a keepalive.
const (
	EventItem = "item" // data is one object of the stream
	EventEnd  = "end"  // the last event; data is an Error with the reason
)

// maxEvent limits the bytes of one event. An alert or a flow has a few hundred.
const maxEvent = 1 << 20

// errStreamCut reports a stream that ended without an end event.
var errStreamCut = errors.New("the stream ended unexpectedly: lost the connection to the daemon")

// follow opens a stream and calls fn for each item until ctx ends, fn fails, or the daemon ends it.
func follow[T any](ctx context.Context, c *Client, path string, q url.Values, fn func(T) error) error {
	q.Set("follow", "true")
	resp, err := c.open(ctx, http.MethodGet, path, q, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var fnErr error
	err = readEvents(resp.Body, func(name string, data []byte) error {
		switch name {
		case EventItem:
			var v T
			if err := json.Unmarshal(data, &v); err != nil {
				return fmt.Errorf("decode an event: %w", err)
			}
			c.received(&v)
			fnErr = fn(v)
			return fnErr
		case EventCoverage:
			c.receiveCoverage(ctx, data)
		case EventEnd:
			e := &Error{}
			if err := json.Unmarshal(data, e); err != nil {
				return fmt.Errorf("decode the last event: %w", err)
			}
			e.Status = e.HTTPStatus()
			return e
		}
		return nil // a newer daemon may send more kinds
	})
	switch {
	case fnErr != nil:
		return fnErr
	case ctx.Err() != nil:
		return ctx.Err()
	}
	if end, ok := errors.AsType[*Error](err); ok {
		return end
	}
	return c.wrap(http.MethodGet, path, err)
}

// readEvents calls fn for every complete event; fn may keep data. It returns the error of fn or of the reader, or
// errStreamCut at the end of the input.
func readEvents(r io.Reader, fn func(name string, data []byte) error) error {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 4096), maxEvent)
	var name string
	var data []byte
	var hasData bool
	for sc.Scan() {
		line := sc.Bytes()
		if len(line) == 0 {
			if hasData {
				if err := fn(name, data); err != nil {
					return err
				}
			}
			name = ""
			data = nil
			hasData = false
			continue
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			name = string(value)
		case "data":
			if hasData {
				data = append(data, '\n')
			}
			if len(data)+len(value) > maxEvent {
				return fmt.Errorf("an event of more than %d bytes", maxEvent)
			}
			data = append(data, value...)
			hasData = true
		}
	}
	if err := sc.Err(); err != nil {
		return err
	}
	return errStreamCut
}
