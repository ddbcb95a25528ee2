package clustercmd

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// keySize is the size of a generated key in bytes, for AES-256.
const keySize = 32

func (a *app) clusterKeys() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Rotate the gossip encryption key without downtime",
		Long: `Rotate the gossip encryption key without downtime. Each step is refused until all nodes have completed the
previous one.

  bulkhead cluster keys generate > new.key     create a key
  bulkhead cluster keys install new.key        all nodes accept it
  bulkhead cluster keys use FINGERPRINT        all nodes encrypt with it
  bulkhead cluster keys remove FINGERPRINT     all nodes reject the old key

No messages are lost, and each node updates its keyFile (mode 0600). If a node is down, wait for it to
return or remove it with "bulkhead cluster forget".`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.keysGenerate(),
		a.keysStep("list", "Show the key fingerprints of each node", nil),
		a.keysStep("install FILE", "Install an additional key on all nodes, from a file or - for stdin", readNewKey),
		a.keysStep("use FINGERPRINT", "Switch all nodes to an installed key", fingerprint),
		a.keysStep("remove FINGERPRINT", "Remove an unused key from all nodes", fingerprint))
	return cmd
}

func (a *app) keysGenerate() *cobra.Command {
	return &cobra.Command{
		Use:   "generate",
		Short: "Generate and print an AES-256 key, without a daemon",
		Args:  cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			key := make([]byte, keySize)
			rand.Read(key) // never fails
			_, err := fmt.Fprintln(a.Out, base64.StdEncoding.EncodeToString(key))
			return err
		},
	}
}

// keysStep returns a command for one key operation. fill copies the command's argument into the request, and is nil if
// there is no argument.
func (a *app) keysStep(use, short string, fill func(a *app, o *api.KeyOrder, arg string) error) *cobra.Command {
	operation, arg, _ := strings.Cut(use, " ")
	args := cli.NoArgs
	if fill != nil {
		args = cli.ArgCount(arg, 1)
	}
	return &cobra.Command{
		Use:   use,
		Short: short,
		Args:  args,
		RunE: func(cmd *cobra.Command, args []string) error {
			o := api.KeyOrder{Do: operation}
			if fill != nil {
				if err := fill(a, &o, args[0]); err != nil {
					return err
				}
			}
			r, err := a.Client().ClusterKeys(cmd.Context(), o)
			if err != nil {
				return err
			}
			if err := a.Print(r, func() { a.printKeys(r) }); err != nil {
				return err
			}
			if r.Refused != "" {
				return cli.Refused("%s", r.Refused)
			}
			return nil
		},
	}
}

func fingerprint(_ *app, o *api.KeyOrder, arg string) error {
	o.Fingerprint = arg
	return nil
}

// readNewKey reads the key from a file, because other users can see the command line.
func readNewKey(a *app, o *api.KeyOrder, arg string) error {
	text, err := a.ReadInput(arg, cli.MaxKeyFile)
	if err != nil {
		return fmt.Errorf("read key: %w", err)
	}
	o.Key = string(bytes.TrimSpace(text))
	return nil
}

func (a *app) printKeys(r api.KeyReport) {
	var rows [][]string
	for _, n := range r.Nodes {
		secondary := slices.DeleteFunc(n.Keys, func(k string) bool { return k == n.Primary })
		rows = append(rows, []string{n.Node, n.Primary, strings.Join(secondary, ","), n.Error})
	}
	a.Table("NODE ENCRYPTS DECRYPTS-TOO ERROR", rows)
}
