package kube

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// skipsTemplate reports whether an object has a variable as a port, and [Reader.OnTemplate] has received it.
func (l *loader) skipsTemplate(o object) bool {
	if l.onTemplate == nil || !hasVariablePort(o.node) {
		return false
	}
	l.onTemplate(o.kind + " " + o.name())
	return true
}

// hasVariablePort reports whether any list of ports below n has a number such as $PORT or {{ .Values.port }}.
func hasVariablePort(n *yaml.Node) bool {
	if ports := child(n, "ports"); ports != nil {
		for _, port := range ports.Content {
			for _, field := range []string{"port", "targetPort", "nodePort", "containerPort", "hostPort"} {
				if value := child(port, field); value != nil && isVariable(value) {
					return true
				}
			}
		}
	}
	return slices.ContainsFunc(n.Content, hasVariablePort)
}

func isVariable(n *yaml.Node) bool {
	// YAML reads an unquoted {{ name }} as a mapping whose key is a mapping.
	inBraces := n.Kind == yaml.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.MappingNode
	return inBraces || strings.Contains(n.Value, "$") || strings.Contains(n.Value, "{{")
}
