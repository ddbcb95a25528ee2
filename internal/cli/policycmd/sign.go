package policycmd

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

func (a *app) policyKeygen() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "Generate a policy signing key",
		Long: `Generate an ed25519 policy signing key. The private key is written to FILE (PEM, mode 0600), which must not
exist. The public key is written to FILE.pub and printed. Add it to the daemon configuration of every node:

  cluster:
    trust: [PUBLIC KEY]
    unsigned: refuse

Do not store the private key on a node, where an attacker who compromises the node could read it.`,
		Args: cli.ArgCount("FILE", 1),
		RunE: func(_ *cobra.Command, args []string) error {
			public, key, err := ed25519.GenerateKey(rand.Reader)
			if err != nil {
				return err
			}
			text, err := sign.FormatPrivate(key)
			if err != nil {
				return err
			}
			if err := writeNew(args[0], text, 0o600); err != nil {
				return err
			}
			if err := writeNew(args[0]+".pub", []byte(sign.FormatPublic(public)+"\n"), 0o644); err != nil {
				return err
			}
			_, err = fmt.Fprintln(a.Out, sign.FormatPublic(public))
			return err
		},
	}
}

// writeNew writes a file that must not exist yet.
func writeNew(name string, text []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("keygen: %w", err)
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("keygen: %w", err)
	}
	return nil
}

func (a *app) policySign() *cobra.Command {
	var keyFile string
	var paths, removals, modes []string
	var quarantine string
	var renew bool
	cmd := &cobra.Command{
		Use:   "sign --key FILE -f FILE",
		Short: "Sign policies so that nodes can verify their origin",
		Long: `Sign policies so that nodes can verify their origin.

The signature is stored in each document as the annotation ` + sign.Annotation + `. It does not cover comments,
layout or fields that kubectl adds; any other change requires a new signature. Files are updated in place.
A directory selects its .yaml, .yml and .json files, and - signs stdin to stdout. Documents that already have
a valid signature from this key are unchanged.

A signature includes a timestamp, and the newest version of a policy wins, so an old version cannot be
replayed. Deletions and modes are signed too: --removal and --mode print a signed document that you pass to
"bulkhead policy apply -f", and --quarantine prints one for "bulkhead quarantine -f".

The annotation ` + sign.ClusterAnnotation + `: NAME restricts a document to the named cluster.`,
		Example: `  bulkhead policy sign --key team.key -f policies/
  bulkhead policy sign --key team.key --removal NetworkPolicy/shop/cart | bulkhead policy apply -f -
  bulkhead policy sign --key team.key --mode shop/cart=enforce | bulkhead policy apply -f -`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if keyFile == "" {
				return cli.Usage(cmd, "%s: no --key given", cmd.CommandPath())
			}
			args = append(paths, args...) // files can be given with or without -f
			hasFiles := len(args) > 0
			hasOrders := len(removals)+len(modes) > 0
			if quarantine != "" && (hasFiles || hasOrders) {
				return cli.Usage(cmd, "--quarantine cannot be combined with files, --removal or --mode")
			}
			if hasFiles == hasOrders && quarantine == "" { // exactly one is required
				return cli.Usage(cmd, "%s: want -f FILE to sign, or --removal and --mode", cmd.CommandPath())
			}
			key, err := a.readKey(keyFile)
			if err != nil {
				return err
			}
			if hasFiles {
				return a.signFiles(key, args, renew)
			}
			return a.signOrders(cmd, key, removals, modes, quarantine)
		},
	}
	a.FilesFlag(cmd, &paths)
	f := cmd.Flags()
	f.StringVar(&keyFile, "key", "", "private key file, from \"bulkhead policy keygen\"")
	f.StringSliceVar(&removals, "removal", nil, "print a signed removal of KIND/[NAMESPACE/]NAME; append /shadow to remove its shadow")
	f.StringSliceVar(&modes, "mode", nil, "print a signed mode change, SERVICE=learn|alert|enforce|default; use * for all services")
	f.StringVar(&quarantine, "quarantine", "", "print a signed quarantine, service|workload/NAMESPACE/NAME=on|DURATION|lift")
	f.BoolVar(&renew, "renew", false, "re-sign signed documents so that they supersede earlier versions")
	return cmd
}

func (a *app) readKey(name string) (ed25519.PrivateKey, error) {
	text, err := a.ReadInput(name, cli.MaxKeyFile)
	if err != nil {
		return nil, fmt.Errorf("sign: %w", err)
	}
	key, err := sign.ParsePrivate(text)
	if err != nil {
		return nil, fmt.Errorf("sign: %s: %w", name, err)
	}
	return key, nil
}

// signFiles signs all files, or writes none.
func (a *app) signFiles(key ed25519.PrivateKey, paths []string, renew bool) error {
	files, err := a.ReadFiles(paths)
	if err != nil {
		return err
	}
	texts := make([][]byte, len(files))
	counts := make([]int, len(files))
	for i, f := range files {
		if texts[i], counts[i], err = sign.File([]byte(f.Data), key, time.Now(), renew); err != nil {
			return fmt.Errorf("sign %s: %w; nothing was written", f.Name, err)
		}
	}
	for i, f := range files {
		if f.Name == "-" {
			if _, err := a.Out.Write(texts[i]); err != nil {
				return err
			}
			continue
		}
		if counts[i] > 0 {
			if err := folder.WriteFile(f.Name, texts[i]); err != nil {
				return fmt.Errorf("sign: %w", err)
			}
		}
		fmt.Fprintf(a.Err, "%s: %s signed\n", f.Name, cli.Plural(counts[i], "document", "documents"))
	}
	return nil
}

func (a *app) signOrders(cmd *cobra.Command, key ed25519.PrivateKey, removals, modes []string, quarantine string) error {
	var orders []sign.Order
	if quarantine != "" {
		o, err := quarantineOrder(quarantine)
		if err != nil {
			return cli.Usage(cmd, "--quarantine %v", err)
		}
		orders = append(orders, o)
	}
	for _, text := range removals {
		o, err := removalOf(text)
		if err != nil {
			return cli.Usage(cmd, "--removal %v", err)
		}
		orders = append(orders, o)
	}
	for _, text := range modes {
		o, err := modeOrder(text)
		if err != nil {
			return cli.Usage(cmd, "--mode %v", err)
		}
		orders = append(orders, o)
	}
	for i, o := range orders {
		text, _, err := sign.Text(o.Text(), key, time.Now(), false)
		if err != nil {
			return fmt.Errorf("sign: %w", err)
		}
		if i > 0 {
			fmt.Fprintln(a.Out, "---")
		}
		if _, err := a.Out.Write(text); err != nil {
			return err
		}
	}
	return nil
}

// removalOf parses a value of --removal.
func removalOf(text string) (sign.Order, error) {
	o := sign.Order{Kind: sign.KindRemoval}
	name, shadow := strings.CutSuffix(text, "/shadow")
	parts := strings.Split(name, "/")
	o.Shadow = shadow
	switch {
	case len(parts) == 2:
		o.Of = parts[0]
		o.Name = parts[1]
		if o.Of == policy.KindPolicy || o.Of == policy.KindNetworkPolicy {
			o.Namespace = policy.DefaultNamespace
		}
	case len(parts) == 3:
		o.Of = parts[0]
		o.Namespace = parts[1]
		o.Name = parts[2]
	}
	if o.Of == "" || o.Name == "" {
		return o, fmt.Errorf("%q: want KIND/NAMESPACE/NAME, or KIND/NAME of a cluster-wide policy", text)
	}
	return o, nil
}

// modeOrder parses a value of --mode.
func modeOrder(text string) (sign.Order, error) {
	service, mode, ok := strings.Cut(text, "=")
	o := sign.Order{Kind: sign.KindMode, Name: service, Mode: mode}
	if service != "*" {
		o.Namespace, o.Name, _ = strings.Cut(cli.Qualified(service), "/")
	}
	_, err := policy.ParseMode(mode)
	validMode := err == nil || mode == sign.DefaultMode
	if !ok || !validMode || o.Name == "" {
		return o, fmt.Errorf("%q: want SERVICE=learn, alert, enforce or %s", text, sign.DefaultMode)
	}
	return o, nil
}

// quarantineOrder parses a value of --quarantine.
func quarantineOrder(text string) (sign.Order, error) {
	subject, value, _ := strings.Cut(text, "=")
	kind, name, _ := strings.Cut(subject, "/")
	target, err := state.ParseQuarantineTarget(kind, name)
	o := state.QuarantineOrder{QuarantineTarget: target, Lift: value == "lift"}

	d, _ := time.ParseDuration(value)
	if d > 0 {
		o.Until = time.Now().Add(d)
	}
	if err != nil || d <= 0 && !o.Lift && value != "on" {
		return sign.Order{}, fmt.Errorf("%q: want service/NAMESPACE/NAME or workload/NAMESPACE/NAME, then =on, =lift or a duration such as =2h", text)
	}
	return o.Document(), nil
}
