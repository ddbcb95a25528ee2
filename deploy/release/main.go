// Command release builds the files of a release into one folder: the image, packages, chart, manifests, kubectl plugin,
// SBOM and checksums. It can also push the image and the chart to a registry. It is a separate module, so that the
// product does not depend on the packaging tools.
package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// The programs embed the map, which includes third-party libraries. Every artifact with a program has their licenses.
const (
	noticesSource = "web/dist/licences.md"
	noticesFile   = "THIRD-PARTY-NOTICES.md"
)

// sumsFile lists the other files of a release, with their checksums.
const sumsFile = "SHA256SUMS"

// release identifies a release.
type release struct {
	origin
	version string    // such as v1.2.0, or v1.2.0-0.20260102030405-0123456789ab for a commit without that tag
	commits int       // in its history
	date    time.Time // of the commit; every file in every archive has it
}

// tag is the version as an image's tag, in which "+" is not allowed.
func (r release) tag() string { return strings.ReplaceAll(r.version, "+", "-") }

// chartFile is the name of the chart's archive.
func (r release) chartFile() string { return "bulkhead-chart-" + r.tag() + ".tgz" }

// options are the flags of the command.
type options struct {
	origin
	root      string
	out       string
	platforms string
	publish   string
}

func main() {
	var o options
	flag.StringVar(&o.out, "out", "dist", "`folder` to write to")
	flag.StringVar(&o.root, "root", "../..", "git `checkout`; its last commit is released")
	flag.StringVar(&o.platforms, "platforms", "", "only these `platforms`, such as linux/amd64,darwin/arm64 (default: all)")
	flag.StringVar(&o.project, "project", "", "`OWNER/NAME` of the repository that publishes the release (default: "+defaultProject+")")
	flag.StringVar(&o.registry, "registry", "", "`host` of the registry for the image and the chart (default: "+defaultRegistry+")")
	flag.StringVar(&o.publish, "publish", "", "push the image and the chart as this `version`, and print their names and digests")
	deb := flag.String("deb", "", "only pack the programs in bin/ into this .deb `file`, for tests")
	flag.Parse()
	var err error
	if *deb != "" {
		err = writeTestDeb(o.root, *deb)
	} else {
		err = run(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// run builds a release, writes it with its checksums, and publishes it on request.
func run(o options) error {
	targets, err := parsePlatforms(o.platforms)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "bulkhead-release-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	// Build from a clone, for two reasons. Only committed files may be released, and Go does not record the commit in a
	// program that is built in a git worktree.
	root := filepath.Join(work, "source")
	if text, err := exec.Command("git", "clone", "-q", "--shared", o.root, root).CombinedOutput(); err != nil {
		return fmt.Errorf("git clone %s: %w: %s", o.root, err, text)
	}
	if err := checkVersion(root, o.publish); err != nil {
		return err
	}
	plugins, builds, err := buildAll(root, work, targets)
	if err != nil {
		return err
	}
	r, err := stamped(root, plugins[targets[0]])
	if err != nil {
		return err
	}
	if o.publish != "" && o.publish != r.version {
		return fmt.Errorf("publish %s: the last commit is %s; tag it first", o.publish, r.version)
	}
	r.origin = o.origin
	files := map[string][]byte{}
	for _, step := range []func() error{
		func() error { return chartFiles(root, r, files) },
		func() error { return pluginFiles(root, plugins, r, files) },
		func() error { return imageFiles(root, builds, r, files) },
		func() error { return packageFiles(root, work, builds, r, files) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	if err := write(o.out, files); err != nil || o.publish == "" {
		return err
	}
	return publish(os.Stdout, root, builds, files[r.chartFile()], r)
}

// buildAll builds the programs. It returns the path of the CLI for each platform, and the folder of all programs for
// each Linux architecture.
func buildAll(root, work string, targets []platform) (plugins map[platform]string, builds map[string]string, err error) {
	plugins = map[platform]string{}
	builds = map[string]string{}
	for _, p := range targets {
		dir := filepath.Join(work, p.os+"-"+p.arch)
		plugins[p] = filepath.Join(dir, p.executable("bulkhead"))
		if p.os == "linux" {
			builds[p.arch] = dir
			err = build(root, p.arch, dir)
		} else {
			err = buildFor(root, p, dir, "bulkhead")
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return plugins, builds, nil
}

// chartFiles adds the chart, and its objects as plain manifests.
func chartFiles(root string, r release, files map[string][]byte) error {
	tgz, err := chartArchive(filepath.Join(root, "deploy/helm/bulkhead"), r)
	if err != nil {
		return err
	}
	c, err := loader.LoadArchive(bytes.NewReader(tgz))
	if err != nil {
		return err
	}
	manifests, err := plain(c)
	files[r.chartFile()] = tgz
	files["bulkhead-"+r.tag()+".yaml"] = []byte(manifests)
	return err
}

// imageFiles adds the image and its SBOM.
func imageFiles(root string, builds map[string]string, r release, files map[string][]byte) error {
	if len(builds) == 0 {
		return nil
	}
	firstArch := slices.Sorted(maps.Keys(builds))[0]
	bom, err := sbom(builds[firstArch], r)
	if err != nil {
		return err
	}
	files["bulkhead-"+r.tag()+".cdx.json"] = bom
	files["bulkhead-image-"+r.tag()+".tar"], err = imageArchive(root, builds, r)
	return err
}

// packageFiles adds a package for each format and architecture.
func packageFiles(root, work string, builds map[string]string, r release, files map[string][]byte) error {
	if len(builds) == 0 {
		return nil
	}
	assetsDir := filepath.Join(work, "common")
	sources, err := buildAssets(root, assetsDir, r)
	if err != nil {
		return err
	}
	for format := range formats {
		for arch := range builds {
			data, err := pack(format, arch, root, builds[arch], assetsDir, sources, r)
			if err != nil {
				return fmt.Errorf("%s for %s: %w", format, arch, err)
			}
			files["bulkhead_"+r.tag()+"_"+arch+"."+format] = data
		}
	}
	return nil
}

// write puts the files into a folder, with their checksums as sha256sum -c reads them.
func write(out string, files map[string][]byte) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	if err := removePrevious(out); err != nil {
		return err
	}

	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data := files[name]
		if err := os.WriteFile(filepath.Join(out, name), data, 0o644); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), name)
	}
	return os.WriteFile(filepath.Join(out, sumsFile), sums, 0o644)
}

// removePrevious removes the files of the release that a folder has, so that a pattern such as bulkhead-chart-*.tgz
// matches only the new one. Other files stay.
func removePrevious(out string) error {
	sums, err := os.ReadFile(filepath.Join(out, sumsFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(sums)) {
		if _, name, ok := strings.Cut(strings.TrimSpace(line), "  "); ok && name == filepath.Base(name) {
			if err := os.Remove(filepath.Join(out, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
