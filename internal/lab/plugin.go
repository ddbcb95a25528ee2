package lab

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/cni/pkg/version"
)

// RunPlugin is bulkhead-lab as a plugin of a chain: it passes the result on as other networks tell it.
//
//	{ "type": "bulkhead-lab", "result": "host" }   only the host's end is listed, as Calico does
func RunPlugin() {
	nothing := func(*skel.CmdArgs) error { return nil }
	skel.PluginMainFuncs(skel.CNIFuncs{Add: retell, Check: nothing, Del: nothing, GC: nothing, Status: nothing},
		version.PluginSupports(cniVersions...), "bulkhead-lab as a CNI plugin")
}

func retell(args *skel.CmdArgs) error {
	var conf struct {
		types.NetConf
		Result string `json:"result"`
	}
	if err := json.Unmarshal(args.StdinData, &conf); err != nil {
		return err
	}
	if conf.Result != "host" {
		return fmt.Errorf("result %q: want host", conf.Result)
	}
	if err := version.ParsePrevResult(&conf.NetConf); err != nil {
		return err
	}
	r, err := types100.NewResultFromResult(conf.PrevResult)
	if err != nil {
		return err
	}
	// The bridge is no end of anything.
	r.Interfaces = slices.DeleteFunc(r.Interfaces, func(i *types100.Interface) bool { return i.Sandbox != "" || i.Name == "cni0" })
	for _, ip := range r.IPs {
		ip.Interface = nil
	}
	return types.PrintResult(r, conf.CNIVersion)
}
