package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

const krewHeader = `apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: bulkhead
spec:
  version: %s
  homepage: %s
  shortDescription: Learn, preview and enforce network policies
  description: |
    Shows which services connect to each other, generates network policies
    from that traffic, and previews what a change would deny.
  caveats: |
    The cluster needs the Bulkhead chart of the same version.
  platforms:
`

const krewPlatform = `  - selector:
      matchLabels: {os: %s, arch: %s}
    uri: %s/releases/download/%s/%s
    sha256: "%x"
    bin: %s
`

// pluginFiles adds an archive of the kubectl plugin for each platform, and the krew manifest that lists them. plugins
// has the path of the CLI, which acts as the plugin under the name kubectl-bulkhead.
func pluginFiles(root string, plugins map[platform]string, r release, files map[string][]byte) error {
	license, err := os.ReadFile(filepath.Join(root, "LICENSE"))
	if err != nil {
		return err
	}
	notices, err := os.ReadFile(filepath.Join(root, noticesSource))
	if err != nil {
		return err
	}
	manifest := fmt.Appendf(nil, krewHeader, r.version, r.homepage())
	for _, p := range platforms {
		if plugins[p] == "" {
			continue
		}
		program, err := os.ReadFile(plugins[p])
		if err != nil {
			return err
		}
		bin := p.executable("kubectl-bulkhead")
		name := fmt.Sprintf("kubectl-bulkhead_%s_%s_%s.tar.gz", r.tag(), p.os, p.arch)
		contents := []file{{bin, 0o755, program}, {"LICENSE", 0o644, license}, {noticesFile, 0o644, notices}}
		if files[name], err = gzipped(archive(contents, r.date)); err != nil {
			return err
		}
		manifest = fmt.Appendf(manifest, krewPlatform, p.os, p.arch, r.homepage(), r.tag(), name, sha256.Sum256(files[name]), bin)
	}
	files["krew-bulkhead.yaml"] = manifest
	return nil
}
