package main

import (
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// testPackages packs the programs in a checkout's bin/ folder, in each of the given formats.
func testPackages(root string, formats ...string) (map[string][]byte, error) {
	assetsDir, err := os.MkdirTemp("", "bulkhead-packages-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(assetsDir)
	r := release{version: "v0.0.1", date: time.Unix(0, 0)}
	sources, err := buildAssets(root, assetsDir, r)
	if err != nil {
		return nil, err
	}
	out := map[string][]byte{}
	for _, format := range formats {
		out[format], err = pack(format, runtime.GOARCH, root, filepath.Join(root, "bin"), assetsDir, sources, r)
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

func writeTestDeb(root, file string) error {
	packages, err := testPackages(root, "deb")
	if err != nil {
		return err
	}
	return os.WriteFile(file, packages["deb"], 0o644)
}
