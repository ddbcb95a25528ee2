package docker

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

// runtimeName is the name under which the script is registered.
const runtimeName = "bulkhead"

// settings is the content of daemon.json. Numbers keep their text.
type settings map[string]any

// readSettings returns the text of daemon.json, or nil if there is none, and its content.
func readSettings(file string) ([]byte, settings, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, settings{}, nil
	} else if err != nil {
		return nil, nil, err
	}
	s, err := parseSettings(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w; fix the file, because dockerd does not start with it", file, err)
	}
	return text, s, nil
}

func parseSettings(text []byte) (settings, error) {
	text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff")))
	if len(text) == 0 {
		return settings{}, nil
	}
	var s settings
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	if err := dec.Decode(&s); err != nil {
		return nil, fmt.Errorf("line %d: %w", errorLine(text, err), err)
	}
	if s == nil || dec.InputOffset() < int64(len(text)) {
		return nil, errors.New("want one JSON object")
	}
	return s, nil
}

func errorLine(text []byte, err error) int {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		text = text[:min(int(syntax.Offset), len(text))]
	}
	return 1 + bytes.Count(text, []byte("\n"))
}

func (s settings) text() []byte {
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	_ = enc.Encode(s) // values that were decoded from JSON always encode
	return out.Bytes()
}

func (s settings) equal(text []byte) bool {
	other, err := parseSettings(text)
	return err == nil && reflect.DeepEqual(s, other)
}

func (s settings) defaultRuntime() string {
	name, _ := s["default-runtime"].(string)
	return name
}

// setDefaultRuntime sets the default runtime. An empty name removes the key.
func (s settings) setDefaultRuntime(name string) {
	if name == "" {
		delete(s, "default-runtime")
		return
	}
	s["default-runtime"] = name
}

func (s settings) runtimes() map[string]any {
	all, _ := s["runtimes"].(map[string]any)
	return all
}

func (s settings) registered() bool { return s.runtimes()[runtimeName] != nil }

func (s settings) register(script string) {
	if s.runtimes() == nil {
		s["runtimes"] = map[string]any{}
	}
	s.runtimes()[runtimeName] = map[string]any{"path": script}
}

func (s settings) unregister() {
	if !s.registered() {
		return
	}
	delete(s.runtimes(), runtimeName)
	if len(s.runtimes()) == 0 {
		delete(s, "runtimes")
	}
}

// command returns the program and arguments of a runtime. It is nil for a containerd shim, which has no such command.
func (s settings) command(name string) []string {
	if name == "" || name == "runc" || name == "io.containerd.runc.v2" {
		return []string{"runc"}
	}
	entry, _ := s.runtimes()[name].(map[string]any)
	path, _ := entry["path"].(string)
	if path == "" {
		return nil
	}
	out := []string{path}
	args, _ := entry["runtimeArgs"].([]any)
	for _, arg := range args {
		out = append(out, fmt.Sprint(arg))
	}
	return out
}

// writeSettings replaces daemon.json, or removes it if text is nil. It keeps the mode, the owner and a symbolic link.
func writeSettings(file string, text []byte) error {
	if text == nil {
		return remove(file)
	}
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target
	}
	keepOwnership := func(f *os.File) error {
		var st unix.Stat_t
		if unix.Stat(file, &st) != nil {
			return nil
		}
		return errors.Join(f.Chmod(fs.FileMode(st.Mode&0o777)), f.Chown(int(st.Uid), int(st.Gid)))
	}
	return atomicfile.Options{Prepare: keepOwnership}.Write(file, text, 0o644)
}

func remove(file string) error {
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
