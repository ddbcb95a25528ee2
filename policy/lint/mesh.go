package lint

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// mesh reports workloads in an ambient mesh whose tunnel port the policy blocks.
func (l *linter) mesh(p *policy.Policy) {
	if l.view == nil || !p.Isolates(policy.Ingress) || len(p.Spec.Ingress) == 0 {
		return
	}
	selected, _ := l.matching(subjectOf(p))
	for _, w := range selected {
		if !inMesh(w) || l.allowsTunnel(w) {
			continue
		}
		l.add(p, "spec.ingress", checkMesh,
			"%s/%s is in an ambient mesh, whose connections arrive on TCP %d, and no rule allows that port",
			w.Namespace, w.Name, meshPort).
			fix("add an ingress rule for {protocol: TCP, port: %d} from the mesh's members", meshPort)
		return
	}
}

// allowsTunnel reports whether any rule allows ingress to a workload on meshPort.
func (l *linter) allowsTunnel(w *identity.Workload) bool {
	tunnel := singlePort(identity.TCP, meshPort)
	return slices.ContainsFunc(l.rules, func(r *rule) bool {
		allowsIngress := r.dir == policy.Ingress && r.Action == policy.ActionAllow
		return allowsIngress && tunnel.within(r.ports) && r.subject.match(w)
	})
}

// meshPort is the port of HBONE, Istio's tunnel between members of an ambient mesh.
const meshPort = 15008

func inMesh(w *identity.Workload) bool {
	const label = "istio.io/dataplane-mode"
	if own := w.Labels[label]; own != "" {
		return own == "ambient"
	}
	return namespaceLabels(w)[label] == "ambient"
}
