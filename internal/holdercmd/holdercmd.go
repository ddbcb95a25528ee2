// Package holdercmd is the command that runs a holder. Both bulkheadd and bulkhead-cni offer it; the second needs less
// memory, because it does not link the Kubernetes client.
package holdercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/bulkhead-firewall/bulkhead/holder"
	"github.com/bulkhead-firewall/bulkhead/internal/idle"
)

// DefaultSocket is where the holder listens and the daemon connects by default.
const DefaultSocket = "/run/bulkhead-holder/holder.sock"

// Main runs a holder until SIGTERM or SIGINT, and returns the exit code: 0 done, 1 an error, 2 wrong usage.
func Main(program string, args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet(program+" holder", flag.ContinueOnError)
	flags.SetOutput(stderr)
	socket := flags.String("socket", DefaultSocket, "unix `socket` to listen on")
	takeOver := flags.Bool("take-over", false, "if another holder is running, copy its sockets and replace it when it exits")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		return 2
	case flags.NArg() > 0:
		fmt.Fprintf(stderr, "%s: %s: unexpected; it takes flags only\n", flags.Name(), flags.Arg(0))
		return 2
	}
	if err := run(*socket, *takeOver, slog.New(slog.NewTextHandler(stderr, nil))); err != nil {
		fmt.Fprintf(stderr, "%s: %v\n", program, err)
		return 1
	}
	return 0
}

func run(socket string, takeOver bool, log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	h, err := holder.Listen(socket, log)
	if err != nil && takeOver {
		h, err = holder.Succeed(ctx, socket, log)
	}
	if err != nil {
		return err
	}
	idle.Shrink()
	log.Info("holding", "socket", socket)
	return h.Run(ctx)
}
