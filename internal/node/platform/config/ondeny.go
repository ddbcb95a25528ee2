package config

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// OnDeny is the default action for denied packets in each direction. In the file it is one word or a mapping.
type OnDeny struct{ Egress, Ingress policy.OnDeny }

// UnmarshalYAML decodes a word or a mapping. An omitted direction keeps its value.
func (o *OnDeny) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		var both policy.OnDeny
		if err := readOnDeny(n, &both); err != nil {
			return err
		}
		*o = OnDeny{both, both}
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("want Drop, Reject, or a mapping of egress and ingress to one of them")
	}
	for key, value := range pairs(n) {
		var err error
		switch key.Value {
		case policy.Egress.String():
			err = readOnDeny(value, &o.Egress)
		case policy.Ingress.String():
			err = readOnDeny(value, &o.Ingress)
		default:
			err = fmt.Errorf("unknown key %q; valid keys are egress, ingress", key.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func readOnDeny(n *yaml.Node, into *policy.OnDeny) error {
	var word string
	if err := n.Decode(&word); err != nil {
		return err
	}
	if word == "" {
		return fmt.Errorf("empty; want Drop or Reject")
	}
	return into.UnmarshalText([]byte(word))
}
