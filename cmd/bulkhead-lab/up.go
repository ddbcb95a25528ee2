package main

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

func up(flags *labFlags) *cobra.Command {
	var o lab.Options
	var resolvers []string
	cmd := &cobra.Command{
		Use:   "up -f FILES",
		Short: "Create a lab from Kubernetes manifests",
		Long: `Create a lab from Namespace, Node, Pod and Service manifests. NetworkPolicy, Policy and ClusterNetworkPolicy
objects are applied on every node. Pods keep their podIPs and nodes; missing ones are assigned. The command
returns when every pod responds on its ports and every policy is active.`,
		Example: "  bulkhead-lab up -f examples/shop/shop.yaml\n  bulkhead-lab up -f cluster.yaml -f policies/ --name test --mode alert",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Files = append(o.Files, args...) // when the shell expands "-f *.yaml", all files but the first are arguments
			if len(o.Files) == 0 {
				return fmt.Errorf("up: want manifests: -f FILES")
			}
			for _, r := range resolvers {
				a, err := netip.ParseAddr(r)
				if err != nil {
					return fmt.Errorf("resolver %q: want an address", r)
				}
				o.Resolvers = append(o.Resolvers, a)
			}
			var err error
			if o.Name, err = flags.fresh(); err != nil {
				return err
			}
			o.Dir = flags.dir
			o.Progress = cmd.ErrOrStderr()
			l, err := lab.Up(cmd.Context(), o)
			if err != nil {
				return err
			}
			return printLab(cmd.OutOrStdout(), l)
		},
	}
	f := cmd.Flags()
	f.StringArrayVarP(&o.Files, "file", "f", nil, "manifests, or a directory of manifests (repeatable)")
	f.StringVar(&o.Mode, "mode", "", "learn, alert or enforce (default: enforce with policies, learn without)")
	f.StringVar(&o.Bin, "bin", "", "directory of the Bulkhead programs (environment BULKHEAD_BIN; default: this program's directory)")
	f.StringVar(&o.Chain, "chain", "", "CNI chain of the pods: a file, or one of "+strings.Join(lab.ChainNames(), ", ")+
		" (environment BULKHEAD_CHAIN; default: bridge and bulkhead-cni)")
	f.StringArrayVar(&resolvers, "resolver", nil, "address for the pods' resolv.conf (default: Service kube-system/kube-dns)")
	f.BoolVar(&o.AllowDNS, "allow-dns", false,
		"always allow DNS to the pods' resolvers (default: only if policy allows it, as in Kubernetes)")
	f.IntVar(&o.Parallel, "parallel", 0, "number of pods to attach concurrently (default 4)")
	f.BoolVar(&o.Alone, "alone", false, "give each daemon the full inventory instead of forming a cluster")
	f.BoolVar(&o.Over6, "over6", false, "use IPv6 between the daemons")
	f.BoolVar(&o.NoBulkhead, "no-bulkhead", false, "use only the bridge plugin, without Bulkhead")
	f.BoolVar(&o.NoListen, "no-listen", false, "do not listen on container ports")
	_ = f.MarkHidden("no-bulkhead") // fails only for an undefined flag
	_ = f.MarkHidden("no-listen")
	return cmd
}

// printLab describes the lab and how to use it.
func printLab(out io.Writer, l *lab.Lab) error {
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "lab\t%s\t%s\n", l.Name, l.Dir)
	for _, n := range l.Nodes {
		fmt.Fprintf(t, "node\t%s\t%s\tip netns exec %s\n", n.Name, addrs(n.Addrs), n.NetNS)
	}
	for _, p := range l.Pods {
		fmt.Fprintf(t, "pod\t%s\t%s\ton %s\n", p, addrs(p.Addrs), p.Node)
	}
	for _, v := range l.VIPs {
		backends := count.Of(len(v.Backends), "backend", "backends")
		fmt.Fprintf(t, "service\t%s\t%s %s\t%s\n", v.Service, netip.AddrPortFrom(v.Addr, v.Port), v.Protocol, backends)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if l.Bulkhead {
		fmt.Fprintf(out, "\nexport BULKHEAD_SOCKET=%s\n", l.Socket())
	}
	_, err := fmt.Fprintf(out, "export BULKHEAD_LAB=%s\n", l.Name)
	return err
}

func addrs(list []netip.Addr) string {
	texts := make([]string, len(list))
	for i, a := range list {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}
