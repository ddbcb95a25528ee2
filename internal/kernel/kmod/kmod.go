// Package kmod loads the kernel modules that the lab and the tests need and that the kernel does not load on demand.
package kmod

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
)

// LoadBridgeNetfilter loads br_netfilter, which applies NAT to bridged packets, unless it is present.
//
// The module starts enabled in every network namespace, so the host's firewall would begin to filter the host's own
// bridges. To prevent that, it is disabled again in the caller's namespace.
func LoadBridgeNetfilter() error {
	const settings = "/proc/sys/net/bridge/bridge-nf-call-"
	if _, err := os.Stat(settings + "iptables"); err == nil {
		return nil
	}
	if out, err := exec.Command("modprobe", "br_netfilter").CombinedOutput(); err != nil {
		return fmt.Errorf("modprobe br_netfilter: %w: %s; install kmod and this kernel's modules", err, bytes.TrimSpace(out))
	}
	for _, family := range []string{"iptables", "ip6tables", "arptables"} {
		if err := os.WriteFile(settings+family, []byte("0"), 0); err != nil {
			return err
		}
	}
	return nil
}
