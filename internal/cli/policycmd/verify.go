package policycmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
)

// verified is the result of `policy verify` for one document.
type verified struct {
	File     string    `json:"file"`
	Document int       `json:"document"` // of the file, from 1
	Good     bool      `json:"good"`
	Key      string    `json:"key,omitempty"`
	Signed   time.Time `json:"signed,omitzero"`
	Cluster  string    `json:"cluster,omitempty"`
	Why      string    `json:"why,omitempty"` // the reason if Good is false
}

func (a *app) policyVerify() *cobra.Command {
	var paths, trust []string
	cmd := &cobra.Command{
		Use:   "verify --trust KEY -f FILE",
		Short: "Verify policy signatures against trusted keys",
		Long: `Verify the signature of each document against trusted keys, and show the signer. No daemon is needed, so you
can run this check in the CI of a policy repository.

Exit codes: 0 all signatures are valid, 1 some are not, 2 invalid usage.`,
		Example: "  bulkhead policy verify --trust team.key.pub -f policies/",
		RunE: func(cmd *cobra.Command, args []string) error {
			args = append(paths, args...) // files can be given with or without -f
			if len(args) == 0 || len(trust) == 0 {
				return cli.Usage(cmd, "%s: want --trust KEY and -f FILE", cmd.CommandPath())
			}
			keys, err := a.readTrust(trust)
			if err != nil {
				return cli.Usage(cmd, "--trust: %v", err)
			}
			rows, err := a.verify(keys, args)
			if err != nil {
				return err
			}
			invalid := 0
			for _, r := range rows {
				if !r.Good {
					invalid++
				}
			}
			a.Sanitize(&rows)
			if err := a.Print(rows, func() { a.printVerified(rows) }); err != nil {
				return err
			}
			if invalid > 0 {
				return fmt.Errorf("policy verify: %s not signed with a valid, trusted signature",
					cli.Plural(invalid, "document is", "documents are"))
			}
			return nil
		},
	}
	a.FilesFlag(cmd, &paths)
	cmd.Flags().StringSliceVar(&trust, "trust", nil, "public key, or file with one key per line; may be repeated")
	return cmd
}

// readTrust parses public keys, which are given directly or as file names.
func (a *app) readTrust(list []string) (sign.Trust, error) {
	var keys []string
	for _, text := range list {
		if _, err := sign.ParsePublic(text); err == nil {
			keys = append(keys, text)
			continue
		}
		data, err := a.ReadInput(text, cli.MaxKeyFile)
		if err != nil {
			return sign.Trust{}, fmt.Errorf("neither a public key nor a readable file: %w", err)
		}
		keys = append(keys, strings.Fields(string(data))...)
	}
	return sign.NewTrust(keys)
}

func (a *app) verify(keys sign.Trust, paths []string) ([]verified, error) {
	files, err := a.ReadFiles(paths)
	if err != nil {
		return nil, err
	}
	rows := []verified{}
	for _, f := range files {
		for i, part := range policy.Split([]byte(f.Data)) {
			s, err := keys.Verify(part)
			if errors.Is(err, sign.ErrEmpty) {
				continue
			}
			row := verified{File: f.Name, Document: i + 1, Good: err == nil, Key: s.Key, Signed: s.At, Cluster: s.Cluster}
			if err != nil {
				row.Why = err.Error()
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func (a *app) printVerified(rows []verified) {
	var out [][]string
	for _, r := range rows {
		verdict := "good"
		signed := ""
		if !r.Good {
			verdict = "bad"
		}
		if !r.Signed.IsZero() {
			signed = r.Signed.UTC().Format(time.RFC3339)
		}
		out = append(out, []string{fmt.Sprintf("%s#%d", r.File, r.Document), verdict, r.Key, signed, r.Why})
	}
	a.Table("DOCUMENT SIGNATURE KEY SIGNED WHY", out)
}
