package holder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Limits of the held sockets.
const (
	maxFiles = 16_384
	maxName  = 64
	// maxMessage limits a datagram, which is a verb and a name, or an error.
	maxMessage = 512
)

// NodeKey is the name of the socket that owns the tables on the node.
const NodeKey = "node"

// Holder holds sockets by name.
type Holder struct {
	log    *slog.Logger
	listen *net.UnixListener

	mu   sync.Mutex
	held map[string]*os.File
}

// Listen creates the socket, accessible only to its owner. It fails if another holder is listening there.
func Listen(path string, log *slog.Logger) (*Holder, error) {
	if c, err := Dial(path); err == nil {
		_ = c.Close()
		return nil, fmt.Errorf("holder: %s: another holder is already listening", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("holder: %w", err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("holder: %w", err)
	}
	// The umask creates the socket with mode 0600. With a later chmod, other users could connect in between.
	old := unix.Umask(0o177)
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Net: "unixpacket", Name: path})
	unix.Umask(old)
	if err != nil {
		return nil, fmt.Errorf("holder: %w", err)
	}
	return &Holder{log: log, listen: l, held: map[string]*os.File{}}, nil
}

// Run serves until ctx ends or the listener fails. It closes all connections and sockets before it returns.
func (h *Holder) Run(ctx context.Context) error {
	defer h.clear()
	var routines sync.WaitGroup
	defer routines.Wait()
	serving, stop := context.WithCancel(ctx)
	defer stop()
	routines.Go(func() {
		<-serving.Done()
		_ = h.listen.Close()
	})
	for {
		conn, err := h.listen.AcceptUnix()
		if err != nil && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("holder: %w", err)
		}
		// A connection that arrives during shutdown must be closed too: that is how its client learns of the exit.
		routines.Go(func() {
			cancelClose := context.AfterFunc(serving, func() { _ = conn.Close() })
			defer cancelClose()
			defer conn.Close()
			h.serve(serving, conn)
		})
	}
}

func (h *Holder) clear() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.held {
		_ = f.Close()
	}
	clear(h.held)
}

// serve handles the requests of one client until it disconnects.
func (h *Holder) serve(ctx context.Context, conn *net.UnixConn) {
	for {
		text, file, err := receive(conn)
		if err != nil {
			return
		}
		verb, name, _ := strings.Cut(text, " ")
		if verb == "on-exit" && file != nil {
			if err := writeOnExit(ctx, conn, name, file); err != nil {
				h.log.Warn("message not written", "request", verb, "err", err)
			}
			return
		}
		response := "ok"
		if err := h.handle(conn, verb, name, file); err != nil {
			h.log.Warn("refused", "request", text, "err", err)
			response = "error " + err.Error()
		}
		if err := send(conn, response, nil); err != nil {
			return
		}
	}
}

func (h *Holder) handle(conn *net.UnixConn, verb, name string, file *os.File) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if verb != "keep" && verb != "keep-node" && file != nil {
		_ = file.Close()
	}
	switch verb {
	case "keep":
		return h.keep(name, file)
	case "keep-node":
		return h.keep(NodeKey, file)
	case "drop":
		h.drop(name)
		return nil
	case "list":
		if name != "all" {
			h.drop(NodeKey) // a rollback; see the package comment
		}
		for _, name := range slices.Sorted(maps.Keys(h.held)) {
			if err := send(conn, "item "+name, h.held[name]); err != nil {
				return err
			}
		}
		return nil
	}
	return fmt.Errorf("%q is not a valid request; want keep, drop or list", verb)
}

func (h *Holder) drop(name string) {
	if f := h.held[name]; f != nil {
		_ = f.Close()
		delete(h.held, name)
	}
}

func (h *Holder) keep(name string, file *os.File) error {
	if file == nil {
		return fmt.Errorf("keep %q without a descriptor", name)
	}
	old, had := h.held[name]
	full := !had && len(h.held) >= maxFiles
	if name == "" || len(name) > maxName || full {
		_ = file.Close()
		return fmt.Errorf("keep %q: want a name of 1 to %d bytes, and at most %d of them", name, maxName, maxFiles)
	}
	if had {
		_ = old.Close()
	}
	h.held[name] = file
	return nil
}

// send writes one datagram, with a descriptor if file is not nil.
func send(conn *net.UnixConn, text string, file *os.File) error {
	var rights []byte
	if file != nil {
		rights = unix.UnixRights(int(file.Fd()))
	}
	_, _, err := conn.WriteMsgUnix([]byte(text[:min(len(text), maxMessage)]), rights, nil)
	return err
}

// receive reads one datagram.
func receive(conn *net.UnixConn) (string, *os.File, error) {
	buf := make([]byte, maxMessage)
	oob := make([]byte, unix.CmsgSpace(4)) // room for one descriptor
	n, oobSize, _, _, err := conn.ReadMsgUnix(buf, oob)
	if err != nil {
		return "", nil, err
	}
	if n == 0 { // no message is empty, so the peer has closed the connection
		return "", nil, net.ErrClosed
	}
	text := string(buf[:n])
	if oobSize == 0 {
		return text, nil, nil
	}
	messages, err := unix.ParseSocketControlMessage(oob[:oobSize])
	if err != nil || len(messages) != 1 {
		return "", nil, fmt.Errorf("control message: %w", errors.Join(err, unix.EPROTO))
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return "", nil, fmt.Errorf("descriptor: %w", err)
	}
	for _, fd := range fds {
		unix.CloseOnExec(fd)
	}
	return text, os.NewFile(uintptr(fds[0]), "held"), nil
}
