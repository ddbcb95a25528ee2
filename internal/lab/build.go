package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Programs makes the programs that labs are made of, for a package's tests as root, and lets BULKHEAD_BIN name them;
// where it does already, they are there. Call remove after the tests.
func Programs() (remove func(), err error) {
	if os.Getenv("BULKHEAD_BIN") != "" || os.Geteuid() != 0 {
		return func() {}, nil
	}
	dir, err := os.MkdirTemp("", "bulkhead-bin-")
	if err == nil {
		err = os.Chmod(dir, 0o755) // tests run some as another user
	}
	if err != nil {
		return nil, err
	}
	remove = func() {
		os.Unsetenv("BULKHEAD_BIN")
		os.RemoveAll(dir)
	}
	if err := build(dir); err != nil {
		remove()
		return nil, err
	}
	return remove, os.Setenv("BULKHEAD_BIN", dir)
}

// build makes them from the checkout around the working directory, and puts the reference plugins of its bin/cni
// beside them.
func build(dir string) error {
	root, err := checkout()
	if err != nil {
		return err
	}
	plugins := filepath.Join(root, "bin", "cni")
	for _, argv := range [][]string{
		{filepath.Join(root, "test", "tools", "build.sh"), plugins},
		{"go", "build", "-o", dir + "/", root + "/cmd/bulkhead", root + "/cmd/bulkheadd", root + "/cmd/bulkhead-cni", root + "/cmd/bulkhead-lab"},
	} {
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Dir = root
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w: %s", argv, err, out)
		}
	}
	return os.Symlink(plugins, filepath.Join(dir, "cni"))
}

// checkout returns the root of the repository, at or above the working directory.
func checkout() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "bulkheadd")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("no Bulkhead checkout at or above the working directory")
}
