package config

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
)

// decodeSinks reads a list of sinks. One key of each gives its kind and URL, and the others are its options:
//
//	sinks:
//	- syslog: tls://logs.example.com:6514
//	  severity: medium
func decodeSinks(name, key string, value *yaml.Node, into *[]sink.Config) (errs []error) {
	if value.Kind != yaml.SequenceNode {
		return []error{at(name, value, "%s: want a list", key)}
	}
	seen := map[string]bool{}
	for _, item := range value.Content {
		if item.Kind != yaml.MappingNode {
			errs = append(errs, at(name, item, "%s: want a mapping such as {syslog: unix:///dev/log}", key))
			continue
		}
		c, itemErrs := decodeSink(name, key, item)
		if len(itemErrs) > 0 {
			errs = append(errs, itemErrs...)
			continue
		}
		id := c.Kind + " " + c.URL
		if seen[id] {
			errs = append(errs, at(name, item, "%s: this %s is given twice", key, c.Kind))
		}
		seen[id] = true
		*into = append(*into, c)
	}
	return errs
}

func decodeSink(name, key string, item *yaml.Node) (c sink.Config, errs []error) {
	c = sink.Config{Format: sink.FormatAlert, Severity: alert.Low}
	urls := map[string]*string{}
	fields := map[string]any{
		"format":      &c.Format,
		"severity":    &c.Severity,
		"secretFile":  &c.SecretFile,
		"tokenFile":   &c.TokenFile,
		"caFile":      &c.CAFile,
		"certFile":    &c.CertFile,
		"keyFile":     &c.KeyFile,
		"headersFile": &c.HeadersFile,
		"framing":     &c.Framing,
		"flows":       &c.Flows,
	}
	for _, kind := range sink.Kinds {
		urls[kind] = new(string)
		fields[kind] = urls[kind]
	}
	errs = decodeFields(name, key+".", item, fields)
	if len(errs) > 0 {
		return c, errs
	}
	valueNodes := map[string]*yaml.Node{} // the value of each key, for the position in errors
	for keyNode, value := range pairs(item) {
		k := keyNode.Value
		valueNodes[k] = value
		if urls[k] == nil { // an option, not a kind
			continue
		}
		if c.Kind != "" {
			return c, []error{at(name, keyNode, "%s: %s and %s in one item; use a separate item for each", key, c.Kind, k)}
		}
		c.Kind = k
		c.URL = *urls[k]
	}
	if c.Kind == "" {
		return c, []error{at(name, item, "%s: want one of %s", key, strings.Join(sink.Kinds, ", "))}
	}
	c.Check(func(k, format string, args ...any) {
		errs = append(errs, at(name, valueNodes[k], key+"."+k+": "+format, args...))
	})
	return c, errs
}
