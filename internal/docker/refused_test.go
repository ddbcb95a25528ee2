package docker

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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
			w.WriteHeader(http.StatusInternalServerError)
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
}
