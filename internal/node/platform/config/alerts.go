package config

import (
	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// Alerts has the parameters of attack detection. Defaults follow the papers cited in package alert.
type Alerts struct {
	Scan      alert.ScanTest
	DNSTunnel alert.TunnelTest
	Volume    alert.VolumeTest

	NewDestination   alert.DestinationTest
	ProtocolMismatch alert.ProtocolTest
	LateralMovement  alert.ChainTest
	Beacon           alert.BeaconTest
}

// fields maps the nested keys under alerts to their destinations.
func (c *Alerts) fields() map[string]map[string]any {
	return map[string]map[string]any{
		"scan": {
			"honestSuccess":  &c.Scan.HonestSuccess,
			"scannerSuccess": &c.Scan.ScannerSuccess,
			"falseAlarms":    &c.Scan.FalseAlarms,
			"detection":      &c.Scan.Detection,
		},
		"dnsTunnel":        {"bytes": &c.DNSTunnel.Bytes, "ignore": &c.DNSTunnel.Ignore},
		"newDestination":   {"likely": &c.NewDestination.Likely, "connections": &c.NewDestination.Connections},
		"protocolMismatch": {"connections": &c.ProtocolMismatch.Connections},
		"lateralMovement":  {"within": &c.LateralMovement.Within, "settled": &c.LateralMovement.Settled},
		"beacon":           {"score": &c.Beacon.Score, "calls": &c.Beacon.Calls},
		"volume":           {"factor": &c.Volume.Factor, "mib": &c.Volume.MiB},
	}
}

// decodeAlerts decodes the alerts section in two passes. The first captures each subsection as a YAML node, which
// rejects unknown subsections. The second decodes the keys of each subsection.
func decodeAlerts(name, key string, value *yaml.Node, into *Alerts) []error {
	if value.Kind != yaml.MappingNode {
		return []error{at(name, value, "%s: want a mapping of keys to values", key)}
	}
	into.Scan = alert.DefaultScanTest()
	fieldsBySection := into.fields()
	nodes := map[string]any{}
	for section := range fieldsBySection {
		nodes[section] = &yaml.Node{}
	}
	errs := decodeFields(name, key+".", value, nodes)
	if len(errs) > 0 {
		return errs
	}
	for section, fields := range fieldsBySection {
		node := nodes[section].(*yaml.Node)
		switch {
		case node.Kind == 0: // the section is omitted
		case node.Kind != yaml.MappingNode:
			errs = append(errs, at(name, node, "%s.%s: want a mapping of keys to values", key, section))
		default:
			errs = append(errs, decodeFields(name, key+"."+section+".", node, fields)...)
		}
	}
	return errs
}

// check reports invalid values. Zero is valid, because it selects the default.
func (c *Alerts) check(reject func(key, format string, args ...any)) {
	if c.Scan != (alert.ScanTest{}) {
		if err := c.Scan.Check(); err != nil {
			reject("alerts.scan", "%v", err)
		}
	}
	if c.DNSTunnel.Bytes < 0 {
		reject("alerts.dnsTunnel.bytes", "%d: want 1 or more", c.DNSTunnel.Bytes)
	}
	if c.ProtocolMismatch.Connections < 0 {
		reject("alerts.protocolMismatch.connections", "%d: want 1 or more", c.ProtocolMismatch.Connections)
	}
	if c.LateralMovement.Within < 0 || c.LateralMovement.Settled < 0 {
		reject("alerts.lateralMovement", "within %v, settled %v: want more than 0", c.LateralMovement.Within, c.LateralMovement.Settled)
	}
	tooFewCalls := c.Beacon.Calls != 0 && c.Beacon.Calls < 4
	if c.Beacon.Score < 0 || c.Beacon.Score > 1 || tooFewCalls {
		reject("alerts.beacon", "score %v, calls %d: want a score up to 1, and 4 calls or more", c.Beacon.Score, c.Beacon.Calls)
	}
	if c.Volume.Factor < 0 || c.Volume.MiB < 0 {
		reject("alerts.volume", "factor %v, mib %v: want more than 0", c.Volume.Factor, c.Volume.MiB)
	}
}
