package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// ErrNoPolicies reports valid input without policies. Commands that only evaluate policies treat it as a warning.
var ErrNoPolicies = errors.New("no policy in it")

// pathList is a flag value that collects file names.
type pathList []string

func (l *pathList) String() string { return strings.Join(*l, ",") }
func (l *pathList) Type() string   { return "strings" }

func (l *pathList) Set(value string) error {
	*l = append(*l, SplitPaths(value)...)
	return nil
}

// SplitPaths splits a comma-separated list of paths, unless value is the name of an existing file.
func SplitPaths(value string) []string {
	if _, err := os.Stat(value); err == nil {
		return []string{value}
	}
	return strings.Split(value, ",")
}

// ReadFiles reads files, directories or "-" for stdin, and converts them to UTF-8. Files in a
// directory that belong to other tools are skipped. Names stay as the user typed them, so that the positions in
// messages are clickable. If some files cannot be read, it returns the others along with the errors.
func (env *Env) ReadFiles(paths []string) ([]api.File, error) {
	files, _, err := env.ReadWithNeighbours(paths)
	return files, err
}

// ReadWithNeighbours is like [Env.ReadFiles], and also returns the files of other tools.
func (env *Env) ReadWithNeighbours(paths []string) (files, neighbours []api.File, err error) {
	// All limits are checked before anything is parsed.
	var errs []error
	var all []api.File
	inFolder := map[int]bool{} // by the index in all
	for _, path := range paths {
		names, folder, err := env.expand(path)
		if err != nil {
			return nil, nil, err
		}
		for _, name := range names {
			text, err := env.ReadText(name, "policies", manifest.MaxFileBytes)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			if err := env.input.add(name, text); err != nil {
				return nil, nil, err
			}
			inFolder[len(all)] = folder
			all = append(all, api.File{Name: name, Data: string(text)})
		}
	}

	for i, f := range all {
		if inFolder[i] && manifest.Neighbour(f.Name, []byte(f.Data)) && !offline.IsExport(f.Name, []byte(f.Data)) {
			env.detail("%s: not a Kubernetes object; skipped", f.Name)
			neighbours = append(neighbours, f)
		} else {
			files = append(files, f)
		}
	}
	return files, neighbours, errors.Join(errs...)
}

// detail prints a message to stderr if --verbose is set.
func (env *Env) detail(format string, args ...any) {
	if env.verbose {
		fmt.Fprintf(env.Err, "bulkhead: "+format+"\n", args...)
	}
}

// piped returns the form of the running command that reads stdin.
func (env *Env) piped() string {
	if env.StdinArgs != "" {
		return env.command + " " + env.StdinArgs
	}
	return env.command + " -f -"
}

// expand returns the files that path refers to and whether it is a directory.
func (env *Env) expand(path string) (names []string, folder bool, err error) {
	if path == "-" {
		return []string{path}, false, nil
	}
	info, err := os.Stat(path)
	if renamed := manifest.AsTestFile(path); errors.Is(err, fs.ErrNotExist) && filepath.Base(filepath.Dir(path)) == "tests" {
		if _, err := os.Stat(renamed); err == nil { // a script has the name that an earlier release gave to the file
			return []string{renamed}, false, nil
		}
	}
	if err != nil && strings.Contains(path, "://") {
		return nil, false, fmt.Errorf("read policies: %s is a URL; run: curl -fsSL %s | %s", path, path, env.piped())
	}
	if err != nil {
		return nil, false, fmt.Errorf("read policies: %w", err)
	}
	if !info.IsDir() {
		return []string{path}, false, nil
	}
	list := env.listFolder
	if env.recursive {
		list = env.listTree
	}
	names, err = list(path)
	if _, ok := errors.AsType[*manifest.ChartError](err); ok { // its message ends with the command that renders the chart
		return nil, true, fmt.Errorf("%w | %s", err, env.piped())
	}
	if err != nil {
		return nil, true, fmt.Errorf("read policies: %w", err)
	}
	if len(names) == 0 {
		return nil, true, fmt.Errorf("read policies: %s contains no .yaml, .yml or .json file; "+
			"subdirectories are searched only with -R", path)
	}
	return names, true, nil
}

// listFolder lists a directory's manifests and warns about the parts of its kustomization that are ignored.
func (env *Env) listFolder(path string) ([]string, error) {
	var ignored []string
	if others := manifest.Elsewhere(path); len(others) > 0 {
		ignored = append(ignored, "resources referenced by its kustomization are not read: "+strings.Join(others, ", "))
	}
	if patches := manifest.Patches(path); len(patches) > 0 {
		ignored = append(ignored, "patches are skipped: "+strings.Join(patches, ", "))
	}
	if len(ignored) > 0 {
		fmt.Fprintf(env.Err, "bulkhead: %s: %s; to include them, run: kustomize build %s | %s\n",
			path, strings.Join(ignored, "; "), path, env.piped())
	}
	return manifest.Folder(path)
}

func (env *Env) listTree(path string) ([]string, error) {
	names, skipped, err := manifest.Tree(path)
	if len(skipped) > 0 {
		fmt.Fprintf(env.Err, "bulkhead: skipped Helm charts and Kustomize patches; render them first: %s\n",
			quote.Text(strings.Join(skipped, ", ")))
	}
	return names, err
}

// ReadInput reads a file, or stdin if name is "-". It refuses more than limit bytes, which is a whole number of MiB.
func (env *Env) ReadInput(name string, limit int64) ([]byte, error) {
	if name == "-" {
		return manifest.ReadAll(name, env.In, limit)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return manifest.ReadAll(name, f, limit)
}

// MaxKeyFile limits a file of keys, in bytes.
const MaxKeyFile = 1 << 20

// ReadText reads a file or stdin and decodes it with [manifest.Text]. content names the expected data in errors.
func (env *Env) ReadText(name, content string, limit int64) ([]byte, error) {
	data, err := env.ReadInput(name, limit)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", content, err)
	}
	if len(data) == 0 && name != os.DevNull {
		env.Warn("%s is empty; check the command that generated it", name)
	}
	return manifest.Text(name, data)
}

// ReadPolicies returns the files that contain policies or signed orders, for sending to the daemon. Other files
// are validated but not returned.
func (env *Env) ReadPolicies(paths []string) ([]api.File, error) {
	files, err := env.ReadFiles(paths)
	if err != nil {
		return nil, err
	}
	if err := env.CheckRequestSize(files); err != nil {
		return nil, err
	}
	for _, f := range files {
		if err := offline.RejectListing(f.Name, []byte(f.Data)); err != nil {
			return nil, err
		}
	}
	in := kube.NewReader()
	var withPolicies []api.File
	for _, f := range files {
		if filepath.Ext(f.Name) == manifest.TestSuffix && offline.IsExport(f.Name, []byte(f.Data)) {
			continue // the inventory of a folder's tests
		}
		content := in.Add(f.Name, []byte(f.Data))
		if content.Policies {
			withPolicies = append(withPolicies, f)
		}
	}
	inv, err := in.Inventory()
	if err != nil {
		return nil, err
	}
	env.ReportSkipped(inv)
	if len(withPolicies) == 0 {
		return nil, fmt.Errorf("%s: %w", strings.Join(paths, ", "), ErrNoPolicies)
	}
	return ForRequest(withPolicies, inv), nil
}

// migrationGuide explains how to convert Calico and Cilium policies.
const migrationGuide = "https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/guides/migrate.md"

// ReportSkipped lists ignored objects on stderr.
func (env *Env) ReportSkipped(inv *kube.Inventory) {
	for _, note := range inv.Notes {
		env.detail("%s", note)
	}
	var others, engines []string
	hint := ""
	for _, u := range inv.Unread {
		if u.Policy {
			engines = append(engines, fmt.Sprintf("%d %s of %s", u.Count, u.Kind, u.Group))
			if strings.HasSuffix(u.Group, "projectcalico.org") || u.Group == "cilium.io" {
				hint = "; to convert them, see " + migrationGuide
			}
		} else {
			others = append(others, fmt.Sprintf("%d %s", u.Count, u.Kind))
		}
	}
	if len(others) > 0 {
		fmt.Fprintf(env.Err, "bulkhead: not read: %s\n", quote.Text(strings.Join(others, ", ")))
	}
	if len(engines) > 0 {
		fmt.Fprintf(env.Err, "bulkhead: policies of other kinds are not evaluated: %s%s\n", quote.Text(strings.Join(engines, ", ")), hint)
	}
}
