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
	const wait = 200 * time.Millisecond
	client := New(start(t)).WithStallMessage(wait, []byte("release"))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, exit := context.WithCancel(t.Context())
	defer exit()
	running.Go(func() { client.WriteOnExit(ctx, duplicate, []byte("last")) })

	sent := time.Now()
	if _, err := kernel.WriteString("response"); err != nil {
		t.Fatal(err)
	}
	read := func(socket *os.File) string {
		buf := make([]byte, 64)
		_ = socket.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := socket.Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		return string(buf[:n])
	}
	if got, waited := read(kernel), time.Since(sent); got != "release" || waited < wait {
		t.Fatalf("got %q after %v, want release after %v", got, waited, wait)
	}
	if got := read(queue); got != "response" {
		t.Fatalf("got %q, want the response, which the holder must not consume", got)
	}

	exit()
	got := read(kernel)
	if got == "release" { // it may have been repeated
		got = read(kernel)
	}
	if got != "last" {
		t.Errorf("got %q after the exit, want last", got)
	}
}
