package chain

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

func TestCheck(t *testing.T) {
	const (
		plain   = `{"cniVersion":"1.0.0","name":"pods","plugins":[{"type":"ptp"}]}`
		chained = `{"cniVersion":"1.0.0","name":"pods","plugins":[{"type":"ptp"},{"type":"bulkhead-cni"}]}`
	)
	for _, tt := range []struct{ name, list, runtimeDir, loaded, want string }{
		{"chained file", chained, "", "", ""},
		{"unchained file", plain, "", "", "10.conflist does not list it; installer: permission denied"},
		{"broken file", "{", "", "", "10.conflist:1:1"},
		{"no file", "", "", "", "no network is configured"},
		{"loaded", chained, "/", "ptp bulkhead-cni", ""},
		{"not loaded yet", chained, "/", "ptp", "the runtime calls only ptp"},
		{"wrong directory", chained, "/other", "cilium-cni", "/other, not "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			files := fstest.MapFS{"cni/record.json": {Data: []byte(`{"error":"permission denied"}`)}}
			if tt.list != "" {
				files["10.conflist"] = &fstest.MapFile{Data: []byte(tt.list)}
			}
			if err := os.CopyFS(dir, files); err != nil {
				t.Fatal(err)
			}
			n := Node{StateDir: dir, ConfDir: dir, Loaded: func(context.Context) *runtimes.LoadedCNI {
				if tt.runtimeDir == "" {
					return nil
				}
				return &runtimes.LoadedCNI{Dir: dir + tt.runtimeDir, Plugins: strings.Fields(tt.loaded)}
			}}
			if got := n.check(t.Context()).Problem; !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestNRIReplacesOnlyAMissingChain(t *testing.T) {
	viaNRI := State{Attachment: api.AttachmentNRI, Reason: "the runtime calls only cilium-cni"}
	for _, tt := range []struct {
		name, confDir, plugins, record string
		want                           State
	}{
		{"chained", "/net.d", "ptp bulkhead-cni", "", State{Attachment: api.AttachmentChain}},
		{"not chained", "/net.d", "cilium-cni", "", viaNRI},
		{"contested", "/net.d", "cilium-cni", `{"contested":"/net.d/05.conflist"}`,
			State{Attachment: api.AttachmentNRI, Reason: "another program keeps removing it from /net.d/05.conflist"}},
		{"host with pods", "", "cilium-cni", "", viaNRI},
		{"host with chained pods", "", "ptp bulkhead-cni", "", State{Attachment: api.AttachmentChain}},
		{"host whose containerd serves Docker", "", "", "", State{}},
	} {
		n := Node{StateDir: t.TempDir(), ConfDir: tt.confDir, NRI: func() bool { return true }}
		n.Loaded = func(context.Context) *runtimes.LoadedCNI {
			return &runtimes.LoadedCNI{Dir: "/net.d", Plugins: strings.Fields(tt.plugins)}
		}
		if err := os.CopyFS(n.StateDir, fstest.MapFS{"cni/record.json": {Data: []byte(tt.record)}}); err != nil {
			t.Fatal(err)
		}
		if got := n.check(t.Context()); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestWrongPluginDirectory(t *testing.T) {
	loaded := &runtimes.LoadedCNI{Dir: "/net.d", BinDirs: []string{"/a", "/b/"}, Plugins: []string{"ptp", "bulkhead-cni"}}
	for dir, want := range map[string]string{"/b": "", "/c": "the runtime looks for CNI plugins in /a and /b/, not /c"} {
		n := Node{StateDir: t.TempDir(), ConfDir: "/net.d", BinDir: dir, Loaded: func(context.Context) *runtimes.LoadedCNI { return loaded }}
		if got := n.check(t.Context()).Problem; !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}

func TestMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		// One character per check: an installation, a rewrite that is repaired, and a lasting failure.
		script := "--+" + "-+" + strings.Repeat("-", 30) + "+"
		var got []string
		m := Monitor{
			Changed: func(problem string) {
				got = append(got, map[bool]string{true: "chained", false: "unchained"}[problem == ""])
			},
			Persists: func(string) { got = append(got, "persists") },
		}
		m.Node = Node{StateDir: t.TempDir(), ConfDir: "/net.d", Loaded: func(context.Context) *runtimes.LoadedCNI {
			loaded := &runtimes.LoadedCNI{Dir: "/net.d"}
			if script == "" {
				cancel()
				return loaded
			}
			if script[0] == '+' {
				loaded.Plugins = []string{"bulkhead-cni"}
			}
			script = script[1:]
			return loaded
		}}
		if m.Problem() == "" {
			t.Error("the node counts as chained before the first check")
		}
		_ = m.Run(ctx)
		if want := []string{"unchained", "chained", "unchained", "persists", "chained"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestDirectoriesOfTheRuntime(t *testing.T) {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{"snap/7/bin/bulkhead-cni": {}, "snap/7/net/10.conflist": {}, "snap/8/bin/ptp": {}})
	if err = errors.Join(err, os.Symlink("/snap/7", root+"/snap/current")); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, binDir, plugins, want string
		missing                     bool
	}{
		{"through a link", "/snap/7/bin", "ptp bulkhead-cni", "", false},
		{"not chained yet", "/snap/7/bin", "ptp", "the runtime calls only ptp", false},
		{"moved", "/snap/8/bin", "ptp bulkhead-cni", "new pods cannot start", true},
		{"moved and unchained", "/snap/8/bin", "ptp", "start without rules: the runtime looks for CNI plugins in /snap/8/bin", true},
		{"not visible", "/hidden", "ptp bulkhead-cni", "may not start", false},
	} {
		m := Monitor{Node: Node{StateDir: t.TempDir(), ConfDir: "/snap/current/net", BinDir: "/snap/current/bin"}}
		m.Loaded = func(context.Context) *runtimes.LoadedCNI {
			return &runtimes.LoadedCNI{Root: root, Dir: "/snap/7/net", BinDirs: []string{tt.binDir}, Plugins: strings.Fields(tt.plugins)}
		}
		if got := m.check(t.Context()).Problem; !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		if got := m.PluginDirs(t.Context()); got.Missing != tt.missing {
			t.Errorf("%s: got %+v", tt.name, got)
		}
	}
}

// A host with CRI-O is checked through its files every few seconds. Podman is slow, and locks the storage of both.
func TestCheckRunsNoPodman(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/podman", []byte("#!/bin/sh\n: >\"$0.ran\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	n := Node{StateDir: t.TempDir(), NRI: func() bool { return true }}
	n.Loaded = func(context.Context) *runtimes.LoadedCNI { return nil }
	n.check(t.Context())
	if _, err := os.Stat(dir + "/podman.ran"); err == nil {
		t.Error("got a run of podman, want only reads of files")
	}
}
