package doctorcmd

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/redact"
)

// bundleAlerts limits a bundle to the newest alerts.
const bundleAlerts = 200

func (a *app) supportBundle() *cobra.Command {
	var confDir string
	cmd := &cobra.Command{
		Use:   "support-bundle [FILE]",
		Short: "Create a redacted diagnostics archive for a bug report",
		Long: `Create a diagnostics archive (tar.gz) for a bug report. It contains the doctor results, status, workloads,
modes, policy history, cluster state and recent alerts.

Names, labels, addresses, paths and DNS names are replaced with pseudonyms that are consistent within the
archive. Policy documents are omitted. Review the archive before you share it.

Use - as FILE to write to stdout, for example from inside a pod.`,
		Args: cli.ArgCount("at most a file", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file := "bulkhead-support-" + time.Now().Format("20060102-150405") + ".tar.gz"
			if len(args) > 0 {
				file = args[0]
			}
			parts := a.bundleParts(cmd.Context(), confDir)
			if file == "-" {
				return writeBundle(a.Out, parts)
			}
			f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			if err := errors.Join(writeBundle(f, parts), f.Close()); err != nil {
				return errors.Join(err, os.Remove(file))
			}
			result := map[string]string{"file": file}
			return a.Print(result, func() { fmt.Fprintf(a.Out, "%s written; review it before you share it\n", file) })
		},
	}
	cmd.Flags().StringVar(&confDir, "cni-conf-dir", defaultConfDir, "`folder` that contains the runtime's CNI configuration")
	return cmd
}

// bundlePart is one file of a bundle.
type bundlePart struct {
	name  string
	value any
}

// bundleParts collects all parts. A part that cannot be fetched is replaced by its error, because an unreachable daemon
// is itself worth reporting.
func (a *app) bundleParts(ctx context.Context, confDir string) []bundlePart {
	c := a.RawClient()
	defer c.Close()
	d := &doctor{}
	d.daemon(ctx, c, c.Status)
	if a.Kube == nil {
		d.host(ctx, confDir, defaultHooksDir)
	}
	parts := []bundlePart{{"version", cli.ReadBuild()}, {"doctor", d.findings}}
	add := func(name string, fetch func() (any, error)) {
		v, err := fetch()
		if err != nil {
			v = map[string]string{"error": err.Error()}
		}
		parts = append(parts, bundlePart{name, v})
	}
	add("status", func() (any, error) { return c.Status(ctx) })
	add("workloads", func() (any, error) { return c.Workloads(ctx) })
	add("modes", func() (any, error) { return c.Modes(ctx) })
	add("history", func() (any, error) { return c.History(ctx, 0) })
	add("cluster", func() (any, error) { return c.ClusterStatus(ctx) })
	add("alerts", func() (any, error) { return c.Alerts(ctx, "", bundleAlerts) })
	return parts
}

// writeBundle redacts all parts with one key, so that a name is the same in each.
func writeBundle(w io.Writer, parts []bundlePart) error {
	r := redact.New()
	values := make([]any, len(parts))
	for i, p := range parts {
		data, err := json.Marshal(p.value)
		if err == nil {
			err = json.Unmarshal(data, &values[i])
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		r.Learn("", values[i])
	}
	zip := gzip.NewWriter(w)
	archive := tar.NewWriter(zip)
	for i, p := range parts {
		data, err := json.MarshalIndent(r.Redact("", values[i]), "", "  ")
		if err != nil {
			return err
		}
		header := &tar.Header{Name: "bulkhead-support/" + p.name + ".json", Mode: 0o600, Size: int64(len(data)), ModTime: time.Now()}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zip.Close())
}
