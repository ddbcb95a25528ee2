package holder

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestWriteOnStall(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	queue, kernel := os.NewFile(uintptr(pair[0]), "queue"), os.NewFile(uintptr(pair[1]), "kernel")
	defer queue.Close()
	defer kernel.Close()
	duplicate := func() (*os.File, error) {
		fd, err := unix.Dup(pair[0])
		return os.NewFile(uintptr(fd), "copy"), err
	}
	client := New(start(t))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, exit := context.WithCancel(t.Context())
	defer exit()
	running.Go(func() { client.WriteOnStall(ctx, duplicate, []byte("release")) })

	sent := time.Now()
	if _, err := kernel.WriteString("response"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []struct {
		socket *os.File
		text   string
	}{{kernel, "release"}, {queue, "response"}} { // the holder consumes nothing
		buf := make([]byte, 64)
		_ = want.socket.SetReadDeadline(time.Now().Add(time.Minute))
		if n, err := want.socket.Read(buf); string(buf[:n]) != want.text {
			t.Fatalf("got %q, %v; want %q", buf[:n], err, want.text)
		}
	}
	if waited := time.Since(sent); waited < stallChecks*stallCheckEvery {
		t.Errorf("the holder has waited only %v", waited)
	}
}
