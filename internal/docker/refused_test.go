package docker

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestStartAllRefused(t *testing.T) {
	root := t.TempDir()
	socket, dockerSocket := filepath.Join(root, "api.sock"), filepath.Join(root, "d.sock")
	for name, links := range map[string]string{"a": "", "b": "", "broken": "", "a-client": `"/a:/a-client/a"`} {
		dir := filepath.Join(root, "containers", name)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, dir+"/config.v2.json", fmt.Sprintf(`{"ID": %q, "Name": "/%[1]s", "HasBeenStartedBefore": true}`, name))
		write(t, dir+"/hostconfig.json", `{"RestartPolicy": {"Name": "always"}, "Links": [`+links+`]}`)
		if err := noteRefused(socket, name); err != nil {
			t.Fatal(err)
		}
	}

	// The starts of a and b end only when both have begun.
	var both sync.WaitGroup
	both.Add(2)
	mux := http.NewServeMux()
	mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"DockerRootDir": %q}`, root) })
	mux.HandleFunc("/containers/{id}/start", func(w http.ResponseWriter, r *http.Request) {
		switch id := r.PathValue("id"); {
		case id == "broken", id == "a-client" && slices.Contains(notes(socket), "a"):
			http.Error(w, `{"message": "port is already allocated"}`, http.StatusInternalServerError)
			return
		case id == "a", id == "b":
			both.Done()
			both.Wait()
		}
		w.WriteHeader(http.StatusNoContent)
	})
	listener, err := net.Listen("unix", dockerSocket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: mux}
	defer server.Close()
	go server.Serve(listener)

	var out strings.Builder
	got := StartAllRefused(t.Context(), dockerSocket, socket, &out)
	if !slices.Equal(got, []string{"broken"}) || strings.Count(out.String(), "started the container") != 3 {
		t.Errorf("not started: %q, want only broken; output:\n%s", got, &out)
	}
	if want := "broken did not start: port is already allocated"; !strings.Contains(out.String(), want) {
		t.Errorf("the output lacks %q:\n%s", want, &out)
	}
}

func TestWhichRefusedContainersStart(t *testing.T) {
	const failed, ran, stopped = `"State": {"Error": "refused"}`, `"HasBeenStartedBefore": true`, `"HasBeenManuallyStopped": true`
	for _, tt := range []struct {
		name, policy                    string
		state                           []string
		byDaemon, byInstaller, bySwitch string
	}{
		{"docker restart", "always", []string{failed, ran, stopped}, "started", "started", "started"},
		{"stopped in its restart loop", "always", []string{ran, stopped}, "left", "left", "left"},
		{"docker start", "no", []string{failed, ran, stopped}, "left", "named", "started"},
		{"docker compose up", "unless-stopped", []string{failed}, "left", "named", "started"},
		{"docker run", "no", []string{failed}, "left", "named", "named"},
	} {
		root := t.TempDir()
		socket, dockerSocket, dir := filepath.Join(root, "api.sock"), filepath.Join(root, "d.sock"), filepath.Join(root, "containers", "c")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, dir+"/config.v2.json", `{"ID": "c", "Name": "/c", `+strings.Join(tt.state, ", ")+`}`)
		write(t, dir+"/hostconfig.json", `{"RestartPolicy": {"Name": "`+tt.policy+`"}}`)

		var starts atomic.Int32
		mux := http.NewServeMux()
		mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"DockerRootDir": %q}`, root) })
		mux.HandleFunc("/containers/c/start", func(w http.ResponseWriter, _ *http.Request) {
			starts.Add(1)
			w.WriteHeader(http.StatusNoContent)
		})
		listener, err := net.Listen("unix", dockerSocket)
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: mux}
		go server.Serve(listener)

		outcome := func(start func() (named bool)) string {
			if err := noteRefused(socket, "c"); err != nil {
				t.Fatal(err)
			}
			if start() {
				return "named"
			}
			return []string{"left", "started"}[starts.Swap(0)]
		}
		byDaemon := outcome(func() bool { return StartRefused(t.Context(), dockerSocket, socket, func(string) {}) != nil })
		byInstaller := outcome(func() bool { return len(awaitStarts(t.Context(), dockerSocket, socket, false, io.Discard)) > 0 })
		bySwitch := outcome(func() bool { return len(StartAllRefused(t.Context(), dockerSocket, socket, io.Discard)) > 0 })
		got, want := []string{byDaemon, byInstaller, bySwitch}, []string{tt.byDaemon, tt.byInstaller, tt.bySwitch}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q by the daemon, the installer and the switch, want %q", tt.name, got, want)
		}
		server.Close()
	}
}
