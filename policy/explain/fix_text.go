package explain

import (
	"fmt"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func document(p policy.Policy) string {
	b, err := policy.Marshal(p)
	if err != nil {
		return ""
	}
	return string(b)
}

func fromOrTo(d policy.Direction) string {
	if d == policy.Ingress {
		return "from"
	}
	return "to"
}

// where describes a field of a policy, including its file position if known.
func where(p *policy.Policy, field string) string {
	text := fmt.Sprintf("%s of %s", field, p.Key())
	if at := p.At(field); at != "" {
		text += " (" + at + ")"
	}
	return text
}

func portYAML(p policy.Port) map[string]any {
	if p.Port == nil {
		return map[string]any{"protocol": int(p.Protocol)}
	}
	return map[string]any{"protocol": p.Protocol.String(), "port": p.Port.IntVal}
}

func peerYAML(p policy.Peer) map[string]any {
	out := map[string]any{}
	if p.PodSelector != nil {
		out["podSelector"] = p.PodSelector
	}
	if p.NamespaceSelector != nil {
		out["namespaceSelector"] = p.NamespaceSelector
	}
	if p.NodeSelector != nil {
		out["nodes"] = p.NodeSelector
	}
	if p.APIServer {
		out["apiServer"] = true
	}
	if p.IPBlock != nil {
		out["ipBlock"] = map[string]any{"cidr": p.IPBlock.CIDR}
	}
	return out
}

func snippet(v any) string {
	b, err := yaml.Marshal(v)
	if err != nil {
		return ""
	}
	return string(b)
}
