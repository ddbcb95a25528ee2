package cni

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	types040 "github.com/containernetworking/cni/pkg/types/040"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/cni/pkg/types/create"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// resultIn returns prevResult in the CNI version of the request. It preserves unknown fields unless the result must be
// converted from another version, which libcni never sends.
func resultIn(raw json.RawMessage, version string) (json.RawMessage, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return nil, typeError("prevResult", err)
	}
	var have string
	if v := fields["cniVersion"]; !absent(v) {
		if err := json.Unmarshal(v, &have); err != nil {
			return nil, fmt.Errorf("prevResult: cniVersion %s: want a string", short(v))
		}
	}
	switch have {
	case version:
		return raw, nil
	case "":
		fields["cniVersion"], _ = json.Marshal(version)
		return json.Marshal(fields)
	}
	r, err := parse(raw, have)
	if err != nil {
		return nil, err
	}
	if r, err = r.GetAsVersion(version); err != nil {
		return nil, fmt.Errorf("prevResult: %w", err)
	}
	return json.Marshal(r)
}

// parse decodes a result. It rejects null interfaces and addresses, on which the converters of containernetworking/cni
// v1.3.0 panic.
func parse(raw json.RawMessage, version string) (types.Result, error) {
	r, err := create.Create(version, raw)
	if err != nil {
		return nil, fmt.Errorf("prevResult: %w", err)
	}
	var hasNull bool
	switch r := r.(type) {
	case *types100.Result:
		hasNull = slices.Contains(r.Interfaces, nil) || slices.Contains(r.IPs, nil)
	case *types040.Result:
		hasNull = slices.Contains(r.Interfaces, nil) || slices.Contains(r.IPs, nil)
	}
	if hasNull {
		return nil, errors.New("prevResult: null among interfaces or ips")
	}
	return r, nil
}

// interfaces returns the interfaces of a result that are in the container's namespace at netns, and the result's DNS servers.
//
// An interface belongs to the container if its sandbox is the container's namespace; see [sameNamespace]. Addresses
// without an interface belong to ifName, as do all addresses if the result lists no interface of the container.
//
// A result does not say which host interface is the other end of a veth pair, so the field Host is a guess, which the
// daemon verifies in the kernel. The guess is the nearest interface without a sandbox, preferably an earlier one. That
// fits the plugin bridge, which lists [bridge, veth, eth0], and the plugin ptp, which lists [veth, eth0].
func interfaces(raw json.RawMessage, version, netns, ifName string) ([]api.CNIInterface, []string, error) {
	r, err := parse(raw, version)
	if err != nil {
		return nil, nil, err
	}
	result, err := types100.NewResultFromResult(r)
	if err != nil {
		return nil, nil, fmt.Errorf("prevResult: %w", err)
	}
	var inContainer []api.CNIInterface
	position := map[int]int{} // index in the result → index in inContainer
	for i, f := range result.Interfaces {
		if f.Sandbox == "" || !sameNamespace(f.Sandbox, netns) {
			continue
		}
		position[i] = len(inContainer)
		inContainer = append(inContainer, api.CNIInterface{Name: f.Name, MAC: f.Mac})
	}
	assignHosts(result.Interfaces, position, inContainer)
	if len(inContainer) == 0 {
		inContainer = []api.CNIInterface{{Name: ifName, Host: onlyHost(result.Interfaces)}}
	}
	if err := assignAddrs(result, position, inContainer, ifName); err != nil {
		return nil, nil, err
	}
	return inContainer, result.DNS.Nameservers, nil
}

// assignAddrs adds each address of the result to the container's interface that has it. position maps an index in the
// result to one in inContainer.
func assignAddrs(result *types100.Result, position map[int]int, inContainer []api.CNIInterface, ifName string) error {
	named := slices.IndexFunc(inContainer, func(f api.CNIInterface) bool { return f.Name == ifName })
	defaultOwner := &inContainer[max(named, 0)] // the first interface if none has that name
	for i, ip := range result.IPs {
		if ip.Address.IP == nil {
			return fmt.Errorf("prevResult: ips[%d]: no address", i)
		}
		owner := defaultOwner
		if ip.Interface != nil {
			n := *ip.Interface
			if n < 0 || n >= len(result.Interfaces) {
				return fmt.Errorf("prevResult: ips[%d].interface %d: there are %d interfaces", i, n, len(result.Interfaces))
			}
			if k, ok := position[n]; ok {
				owner = &inContainer[k]
			} else if len(position) > 0 {
				continue // an address of the host's end
			}
		}
		owner.Addrs = append(owner.Addrs, ip.Address.String())
		if ip.Gateway != nil {
			owner.Gateways = append(owner.Gateways, ip.Gateway.String())
		}
	}
	return nil
}

// assignHosts pairs each interface of the container with the nearest unpaired interface of the host.
func assignHosts(all []*types100.Interface, position map[int]int, inContainer []api.CNIInterface) {
	paired := map[int]bool{}
	for i := range all {
		k, ok := position[i]
		if !ok {
			continue
		}
		if host := nearestHost(all, i, paired); host >= 0 {
			paired[host] = true
			inContainer[k].Host = all[host].Name
		}
	}
}

// nearestHost returns the index of the last unpaired host interface before all[i], or else of the first after it, or -1.
func nearestHost(all []*types100.Interface, i int, paired map[int]bool) int {
	available := func(j int) bool { return all[j].Sandbox == "" && !paired[j] }
	for j := i - 1; j >= 0; j-- {
		if available(j) {
			return j
		}
	}
	for j := i + 1; j < len(all); j++ {
		if available(j) {
			return j
		}
	}
	return -1
}

// onlyHost returns the name of the host's interface if the result lists no other, as Calico's does.
func onlyHost(all []*types100.Interface) string {
	if len(all) == 1 && all[0].Sandbox == "" {
		return all[0].Name
	}
	return ""
}

// sameNamespace reports whether two paths refer to the same namespace; runtimes may spell them differently. A sandbox
// that is not a valid path, such as the name of a virtual machine or the number that the AWS VPC CNI sets, does not
// match. If the container's namespace is gone, as in a late DEL, it trusts the previous plugin and returns true.
func sameNamespace(sandbox, netns string) bool {
	if sandbox == netns || netns == "" {
		return true
	}
	own, err := namespaceAt(netns)
	if err != nil {
		return true
	}
	other, err := namespaceAt(sandbox)
	return err == nil && other == own
}
