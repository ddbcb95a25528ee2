package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

// formats lists the package formats, with the paths that differ between their distributions.
var formats = map[string]struct{ zsh, license string }{
	"deb": {"/usr/share/zsh/vendor-completions/_bulkhead", "/usr/share/doc/bulkhead/copyright"},
	"rpm": {"/usr/share/zsh/site-functions/_bulkhead", "/usr/share/licenses/bulkhead/LICENSE"},
}

// buildAssets builds the files that are the same for every architecture in dir: manual pages, completions and systemd units.
// It returns the paths of the pages and units, by their destination in a package.
func buildAssets(root, dir string, r release) (map[string]string, error) {
	man := filepath.Join(dir, "man")
	if err := os.MkdirAll(man, 0o755); err != nil {
		return nil, err
	}
	program := filepath.Join(dir, "bulkhead")
	if err := goTool(root, platform{}, "build", "-tags", "man", "-buildvcs=false", "-o", program, "./cmd/bulkhead"); err != nil {
		return nil, err
	}
	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), "BULKHEAD_MAN="+man, fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.date.Unix()))
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("manual pages: %w: %s", err, out)
	}
	if err := helpPages(root, man, r); err != nil {
		return nil, err
	}
	if err := completions(program, dir); err != nil {
		return nil, err
	}
	sources := map[string]string{}
	if err := compressPages(man, sources); err != nil {
		return nil, err
	}
	err := copyUnits(root, dir, sources)
	return sources, err
}

// compressPages compresses the manual pages in a folder, and adds the results to sources.
func compressPages(dir string, sources map[string]string) error {
	pages, err := filepath.Glob(filepath.Join(dir, "*.1"))
	if err != nil {
		return err
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		compressed, err := gzipped(text)
		if err != nil {
			return err
		}
		if err := os.WriteFile(page+".gz", compressed, 0o644); err != nil {
			return err
		}
		sources["/usr/share/man/man1/"+filepath.Base(page)+".gz"] = page + ".gz"
	}
	return nil
}

// copyUnits copies the systemd units to dir with the program paths of a package, and adds them to sources.
func copyUnits(root, dir string, sources map[string]string) error {
	for _, name := range []string{"bulkheadd.service", "bulkhead-holder.service", "bulkhead-cni.service"} {
		unit, err := os.ReadFile(filepath.Join(root, "deploy/systemd", name))
		if err != nil {
			return err
		}
		unit = bytes.ReplaceAll(unit, []byte("/usr/local/bin/"), []byte("/usr/bin/"))
		if err := os.WriteFile(filepath.Join(dir, name), unit, 0o644); err != nil {
			return err
		}
		sources["/usr/lib/systemd/system/"+name] = filepath.Join(dir, name)
	}
	return nil
}

// completions writes the program's completion script for each shell into dir.
func completions(program, dir string) error {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		text, err := exec.Command(program, "completion", shell).Output()
		if err != nil {
			return fmt.Errorf("%s completion %s: %w", program, shell, err)
		}
		if err := os.WriteFile(filepath.Join(dir, "completion."+shell), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// pack builds one package from the programs in programsDir and the files that [buildAssets] has written to assetsDir.
// sources is the result of buildAssets.
func pack(format, arch, root, programsDir, assetsDir string, sources map[string]string, r release) ([]byte, error) {
	var contents files.Contents
	add := func(destination, source string, mode os.FileMode) {
		info := &files.ContentFileInfo{Mode: mode, MTime: r.date}
		contents = append(contents, &files.Content{Source: source, Destination: destination, FileInfo: info})
	}
	for _, p := range programs {
		add("/usr/bin/"+p, filepath.Join(programsDir, p), 0o755)
	}
	for destination, source := range sources {
		add(destination, source, 0o644)
	}
	add("/usr/share/bash-completion/completions/bulkhead", filepath.Join(assetsDir, "completion.bash"), 0o644)
	add("/usr/share/fish/vendor_completions.d/bulkhead.fish", filepath.Join(assetsDir, "completion.fish"), 0o644)
	add(formats[format].zsh, filepath.Join(assetsDir, "completion.zsh"), 0o644)
	add(formats[format].license, filepath.Join(root, "LICENSE"), 0o644)
	add(filepath.Join(filepath.Dir(formats[format].license), noticesFile), filepath.Join(root, noticesSource), 0o644)
	// When an rpm is uninstalled, it removes only the folders that it lists. The first two folders hold the Podman hook.
	dirs := []string{"/usr/share/containers/oci", "/usr/share/containers/oci/hooks.d", filepath.Dir(formats[format].license)}
	for _, dir := range dirs {
		info := &files.ContentFileInfo{Mode: 0o755, MTime: r.date}
		contents = append(contents, &files.Content{Type: files.TypeDir, Destination: dir, FileInfo: info})
	}
	info := packageInfo(root, arch, contents, r)
	if err := nfpm.PrepareForPackager(info, format); err != nil {
		return nil, err
	}
	packager, err := nfpm.Get(format)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = packager.Package(info, &out)
	return out.Bytes(), err
}

// untagged matches the end of a pseudo-version, and captures the time and the hash of its commit.
var untagged = regexp.MustCompile(`0\.(\d{14})-([0-9a-f]{12})$`)

// packageVersion returns the version in a form that dpkg and rpm sort in the order of the commits. The number of commits
// orders those of one second, as a rebase makes them. Both tools sort upper case before "alpha", "beta" and "rc".
func (r release) packageVersion() string {
	return untagged.ReplaceAllString(strings.TrimPrefix(r.version, "v"), fmt.Sprintf("DEV.${1}.%d.g${2}", r.commits))
}

// packageInfo returns the metadata of a package with the given contents.
func packageInfo(root, arch string, contents files.Contents, r release) *nfpm.Info {
	script := func(name string) string { return filepath.Join(root, "deploy/package", name+".sh") }
	return nfpm.WithDefaults(&nfpm.Info{
		Name:       "bulkhead",
		Arch:       arch,
		Platform:   "linux",
		Version:    r.packageVersion(),
		Release:    "1",
		Section:    "net",
		Maintainer: "The Bulkhead authors <bulkhead@bulkhead.dev>",
		Homepage:   r.homepage(),
		License:    "Apache-2.0",
		Description: "Micro-segmentation firewall for containers\n" +
			"Learns which service talks to which, writes it down as policy, and enforces that\n" +
			"as nftables rules inside each container's network namespace.",
		MTime:           r.date,
		DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Contents:   contents,
			Recommends: []string{"nftables"},
			Suggests:   []string{"podman", "containernetworking-plugins"},
			Scripts: nfpm.Scripts{
				PreInstall:  script("preinstall"),
				PostInstall: script("postinstall"),
				PreRemove:   script("preremove"),
				PostRemove:  script("postremove"),
			},
			RPM: nfpm.RPM{
				BuildHost:   "bulkhead.dev",
				Compression: "zstd",
				Summary:     "Micro-segmentation firewall for containers",
			},
		},
	})
}
