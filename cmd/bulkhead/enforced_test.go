package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// applyText applies a Policy, and returns the output.
func (h *liveHost) applyText(namespace, spec string) string {
	text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: extra, namespace: " + namespace + "}, spec: {" + spec + "}}"
	if err := os.WriteFile(filepath.Join(h.dir, "extra.yaml"), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
	_, out := h.runChange("policy apply --yes -f DIR/extra.yaml")
	return out
}

func TestLossesNameWhatLetsThemPass(t *testing.T) {
	t.Parallel()
	const deny = "podSelector: {}, egress: [{action: Deny, to: [{ipBlock: {cidr: 198.51.100.0/28}}]}]"
	h := newChangeHost(t, false)
	out := h.applyText("shop", deny)
	for _, want := range []string{
		"No longer allowed: all calls from shop/db to 198.51.100.0/28\n",
		"Denied by policy: all calls from shop/web to 198.51.100.0/28; mode learn lets them pass\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("want %q in:\n%s", want, out)
		}
	}

	h = newChangeHost(t, true)
	if out := h.applyText("ci", "podSelector: {matchLabels: {app: runner}}"); strings.Contains(out, "No longer allowed") ||
		!strings.Contains(out, "no container is ever in the namespace ci") || !strings.Contains(out, "can never select a container") {
		t.Errorf("want no claim of protection in:\n%s", out)
	}
	if _, out := h.runChange("status"); !strings.Contains(out, "ci/extra can never select a container") {
		t.Errorf("want a warning in:\n%s", out)
	}
}

func TestOutsideClientsAreCounted(t *testing.T) {
	t.Parallel()
	h := newLiveHost(t, false)
	h.start("shop/proxy")
	h.applyText("shop", "podSelector: {}, policyTypes: [Ingress, Egress], ingress: [{from: [{network: world}], ports: [{port: 443}]}]")
	h.runChange("mode shop/proxy enforce --yes")
	h.expect("exposure -A", 0, `shop/proxy +enforce +outside +0 `)
	h.expect("status", 0, "1 of 1 service is enforced", "Open to every pod or address, on some or all ports: shop/proxy")
}
