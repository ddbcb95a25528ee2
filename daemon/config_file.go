package daemon

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
)

// configFile is the configuration that a command line selects.
type configFile struct {
	path  string
	named bool // by --config, so it must exist
}

func configFileOf(flags *flag.FlagSet, path string) configFile {
	f := configFile{path: path}
	flags.Visit(func(given *flag.Flag) { f.named = f.named || given.Name == "config" })
	return f
}

// configOf reads the configuration that a command line selects. If the file was emptied, that is the one with which the
// service runs.
func configOf(flags *flag.FlagSet, path string) (config.Config, error) {
	f := configFileOf(flags, path)
	cfg, text, err := f.load()
	if err == nil && f.wasEmptied(text) {
		return config.Load(f.lastValid())
	}
	return cfg, err
}

// load returns the configuration and its text.
func (f configFile) load() (config.Config, []byte, error) {
	text, err := config.Read(f.path)
	_, linkErr := os.Lstat(f.path) // a link to a missing file is an error, and no absent file
	if err != nil && (f.named || !errors.Is(linkErr, fs.ErrNotExist)) {
		return config.Config{}, nil, err
	}
	cfg, err := config.Parse(f.path, text)
	return cfg, text, err
}

// lastValid returns the path of the copy with which the service last became ready, or "" if this daemon is no service.
// The chart's daemons keep none: there, an invalid configuration must stop the rollout at its first node.
//
// The path cannot depend on stateDir, which an invalid file does not reveal.
func (f configFile) lastValid() string {
	dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":") // see systemd.exec(5)
	if dir == "" && f.named {
		return ""
	}
	if dir == "" {
		dir = config.Default().StateDir
	}
	return filepath.Join(dir, "last-valid-"+filepath.Base(f.path))
}

// emptyAdvice follows a message about an empty file.
const emptyAdvice = "restore its settings, or write {} into it to select the defaults"

// warnIfEmpty warns of a file without settings. It does not look for the last valid one, because the caller may lack the
// permissions and the environment of the service.
func warnIfEmpty(path string, w io.Writer) {
	if text, err := config.Read(path); err == nil && config.IsEmpty(text) {
		fmt.Fprintf(w, "warning: %s is empty, so a service that had settings keeps them; %s\n", path, emptyAdvice)
	}
}

// wasEmptied reports whether the file is empty, but the last valid one was not. A full disk or a failed template has that
// result, and the defaults would end enforcement.
func (f configFile) wasEmptied(text []byte) bool {
	if text == nil || !config.IsEmpty(text) { // without a text, the optional file does not exist
		return false
	}
	last, err := config.Read(f.lastValid())
	return err == nil && !config.IsEmpty(last)
}

// startConfig is the configuration with which a daemon starts.
type startConfig struct {
	config.Config
	text    []byte // of the file
	copy    string // where text is to be kept; "" if it is not
	invalid error  // why the last valid configuration replaces the file; nil if it does not
}

// loadForStart is like load, but falls back to the last valid configuration. A daemon that does not start after a reboot
// would keep the containers of its host from starting.
func (f configFile) loadForStart() (startConfig, error) {
	cfg, text, err := f.load()
	if err == nil {
		err = checkGroups(f.path, &cfg)
	}
	if err == nil && f.wasEmptied(text) {
		err = fmt.Errorf("%s: the file is empty; %s", f.path, emptyAdvice)
	}
	copyPath := f.lastValid()
	if err == nil || copyPath == "" {
		return startConfig{Config: cfg, text: text, copy: copyPath}, err
	}

	last, copyErr := config.Load(copyPath)
	if copyErr != nil { // as at the first start
		return startConfig{}, err
	}
	return startConfig{Config: last, invalid: err}, nil
}

// checkGroups finds the typing errors that only the host's list of groups reveals.
func checkGroups(path string, cfg *config.Config) error {
	_, operatorsErr := groupID("group", cfg.Group)
	_, viewersErr := groupID("viewerGroup", cfg.ViewerGroup)
	if err := errors.Join(operatorsErr, viewersErr); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// keep stores the configuration as the last valid one. It may contain secrets.
func (c startConfig) keep() error {
	if c.copy == "" {
		return nil
	}
	if kept, err := os.ReadFile(c.copy); err == nil && bytes.Equal(kept, c.text) {
		return nil
	}
	return atomicfile.Write(c.copy, c.text, 0o600)
}
