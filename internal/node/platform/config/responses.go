package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/text/nearest"
)

// The actions of a response rule.
const (
	DoEnforce    = "enforce"    // the client's service gets mode enforce
	DoQuarantine = "quarantine" // the client's workloads reach nothing, and lose all clients but their node
	DoCapture    = "capture"    // the traffic of the client's workloads is written to a pcapng file
)

// MaxResponse limits the duration of a response.
const MaxResponse = 24 * time.Hour

// Response is a rule for an automatic response to alerts.
type Response struct {
	Kinds    []string       // kinds: alert kinds that trigger the response; at least one
	Severity alert.Severity // severity: minimum severity
	Services []string       // services: client services to which it applies; default: all
	Do       string         // do: quarantine, enforce or capture
	For      time.Duration  // for: duration, at most 24h
	Preview  bool           // preview: report the response without carrying it out
}

// decodeResponses reads a list of rules:
//
//	responses:
//	- kinds: [port-scan, lateral-movement]
//	  do: quarantine
//	  for: 15m
func decodeResponses(name, key string, value *yaml.Node, into *[]Response) (errs []error) {
	if value.Kind != yaml.SequenceNode {
		return []error{at(name, value, "%s: want a list", key)}
	}
	for _, item := range value.Content {
		if item.Kind != yaml.MappingNode {
			errs = append(errs, at(name, item, "%s: want a mapping such as {kinds: [port-scan], do: capture}", key))
			continue
		}
		r, itemErrs := decodeResponse(name, key, item)
		errs = append(errs, itemErrs...)
		*into = append(*into, r)
	}
	return errs
}

// decodeResponse reads and validates one rule.
func decodeResponse(name, key string, item *yaml.Node) (Response, []error) {
	r := Response{Severity: alert.High, For: 10 * time.Minute}
	errs := decodeFields(name, key+".", item, map[string]any{
		"kinds":    &r.Kinds,
		"severity": &r.Severity,
		"services": &r.Services,
		"do":       &r.Do,
		"for":      &r.For,
		"preview":  &r.Preview,
	})
	if len(errs) > 0 {
		return r, errs
	}
	hasServices := slices.ContainsFunc(item.Content, func(n *yaml.Node) bool { return n.Value == "services" })
	if hasServices && len(r.Services) == 0 { // an explicitly empty list must not mean all services
		err := at(name, item, "%s.services: empty; name services, leave the key out for all, or remove the response for none", key)
		return r, []error{err}
	}
	if err := r.check(); err != nil {
		return r, []error{at(name, item, "%s.%v", key, err)}
	}
	return r, nil
}

func (r *Response) check() error {
	if len(r.Kinds) == 0 {
		return fmt.Errorf("kinds: none given; want a list of kinds of alerts")
	}
	for _, kind := range r.Kinds {
		if !slices.Contains(alert.Kinds, alert.Kind(kind)) {
			hint := nearest.Hint(kind, kinds(), "valid kinds are "+strings.Join(kinds(), ", "))
			return fmt.Errorf("kinds: %q: unknown alert kind; %s", kind, hint)
		}
	}
	if !slices.Contains(alert.Severities, r.Severity) {
		return fmt.Errorf("severity: %q: want low, medium, high or critical", r.Severity)
	}
	if all := []string{DoEnforce, DoQuarantine, DoCapture}; !slices.Contains(all, r.Do) {
		return fmt.Errorf("do: %q: want %s", r.Do, strings.Join(all, ", "))
	}
	if r.For < time.Second || r.For > MaxResponse {
		return fmt.Errorf("for: %v: want 1s to %v", r.For, MaxResponse)
	}
	return nil
}

func kinds() (names []string) {
	for _, k := range alert.Kinds {
		names = append(names, string(k))
	}
	return names
}

// Fits reports whether the rule matches an alert.
func (r *Response) Fits(a *alert.Alert) bool {
	if !slices.Contains(r.Kinds, string(a.Kind)) || !a.Severity.AtLeast(r.Severity) {
		return false
	}
	return len(r.Services) == 0 || slices.Contains(r.Services, a.Client.Service)
}
