package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

func execute(flags *labFlags) *cobra.Command {
	as := string(lab.User)
	cmd := &cobra.Command{
		Use:   "exec POD [--as user|raw|admin] -- CMD",
		Short: "Run a program in a pod with limited capabilities",
		Long: `Run a program in a pod with limited capabilities: user has none (uid 65534), raw is root with CAP_NET_RAW,
and admin is root with CAP_NET_RAW and CAP_NET_ADMIN. POD is namespace/name, a unique pod name, a node, or
"outside". The command returns the program's exit code.`,
		Example: "  bulkhead-lab exec shop/web-1 -- wget -qO- http://10.96.0.7/\n  bulkhead-lab exec shop/web-1 --as raw -- tcpdump -ni eth0",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 {
				return errors.New("exec: want a pod and a command: exec POD -- CMD")
			}
			l, err := flags.open()
			if err != nil {
				return err
			}
			return l.Become(args[0], lab.As(as), args[1:])
		},
	}
	cmd.Flags().StringVar(&as, "as", as, "user, raw or admin")
	return cmd
}
