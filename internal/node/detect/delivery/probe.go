package delivery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// leftOut describes the alerts that a sink does not get, by its severity.
var leftOut = map[alert.Severity]string{
	alert.Medium:   "low alerts, such as the calls that mode alert lets through",
	alert.High:     "low and medium alerts, which include most blocked calls and lookups",
	alert.Critical: "low, medium and high alerts, which include blocked calls, scans and most other attacks",
}

// Probe sends a test alert to every sink, bypassing the queue. It prints each result, and the alerts that the sink leaves out.
func Probe(ctx context.Context, cfg *config.Config, out io.Writer) error {
	if len(cfg.Sinks) == 0 {
		return errors.New("the configuration has no sinks")
	}
	failed := 0
	for _, c := range cfg.Sinks {
		result := "delivered"
		if err := probe(ctx, c, cfg.Node); err != nil {
			result = "failed: " + err.Error()
			failed++
		} else if strings.HasPrefix(c.URL, "udp:") {
			result = "sent; UDP does not confirm delivery"
		}
		fmt.Fprintf(out, "%s %s: %s\n", c.Kind, c.Host(), result)
		if omitted := leftOut[c.Severity]; omitted != "" {
			fmt.Fprintf(out, "  with severity: %s, it leaves out %s\n", c.Severity, omitted)
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d sinks failed", failed, len(cfg.Sinks))
	}
	return nil
}

func probe(ctx context.Context, c sink.Config, node string) error {
	s, err := sink.Open(c)
	if err != nil {
		return err
	}
	defer s.Close()
	now := time.Now()
	a := alert.Alert{
		ID:       "test",
		Kind:     "test",
		Severity: c.Severity,
		Verdict:  policy.Allow,
		Time:     now,
		First:    now,
		Last:     now,
		Count:    1,
		Node:     node,
		Client:   alert.Party{Service: "node"},
		Title:    "Bulkhead test alert",
		Reason:   "bulkheadd test-sinks sent this alert; no action is needed",
	}
	id := fmt.Sprintf("%s-test-%x", node, now.UnixMilli())
	return s.Deliver(ctx, &sink.Message{ID: id, Version: version.Release(), Alert: a})
}
