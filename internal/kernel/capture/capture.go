// Package capture writes the frames of an interface to a pcapng file.
package capture

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"
)

// maxFrame is the largest frame that is captured without truncation. With offloading, frames have up to 64 KiB.
const maxFrame = 65_600

// ToFile writes an interface's frames in both directions to a new file, until ctx ends or the size limit is reached. It
// returns the number of frames.
func ToFile(ctx context.Context, index int, path, comment string, bytes int64) (frames int, err error) {
	link, err := net.InterfaceByIndex(index)
	if err != nil {
		return 0, fmt.Errorf("capture on interface %d: %w", index, err)
	}
	c, err := packet.Listen(link, packet.Raw, unix.ETH_P_ALL, nil)
	if err != nil {
		return 0, fmt.Errorf("capture on %s: %w", link.Name, err)
	}
	defer c.Close()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, fmt.Errorf("capture: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.Write(fileHeader(link.Name, comment)); err != nil {
		return 0, fmt.Errorf("capture: write %s: %w", path, err)
	}
	interruptRead := func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }
	stop := context.AfterFunc(ctx, interruptRead)
	defer stop()
	buf := make([]byte, maxFrame)
	for written := int64(0); written < bytes; frames++ {
		n, _, err := c.ReadFrom(buf)
		if ctx.Err() != nil {
			return frames, nil
		}
		if err != nil {
			return frames, fmt.Errorf("capture on %s: %w", link.Name, err)
		}
		if _, err := f.Write(packetBlock(time.Now(), buf[:n])); err != nil { // unbuffered, so a crash loses no packet
			return frames, fmt.Errorf("capture: write %s: %w", path, err)
		}
		written += int64(n) + 32 // the block's header and trailer
	}
	return frames, nil
}
