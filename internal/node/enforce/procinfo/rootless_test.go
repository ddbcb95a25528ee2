package procinfo

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

func TestRootlessContainers(t *testing.T) {
	roottest.Need(t)
	proc := t.TempDir()
	for pid, p := range []struct {
		user    int
		command string
	}{
		{1000, "conmon -c 1f -n blog --exit-dir /run"},
		{1000, "conmon -c 1f -n blog -e"},
		{1000, "conmon --version"},
		{1000, "tail -n 5"},
		{0, "conmon -c 2e -n db"},
	} {
		dir := filepath.Join(proc, strconv.Itoa(pid))
		args := strings.Fields(p.command)
		err := errors.Join(os.Mkdir(dir, 0o755), os.Chown(dir, p.user, 0),
			os.WriteFile(dir+"/comm", []byte(args[0]+"\n"), 0o644),
			os.WriteFile(dir+"/cmdline", []byte(strings.Join(args, "\x00")), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}

	if got, want := RootlessContainers(proc), []string{`"blog" (user 1000)`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
