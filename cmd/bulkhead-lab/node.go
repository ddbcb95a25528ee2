package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// nodes returns the commands that simulate events and failures of a lab's nodes.
func nodes(flags *labFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "node",
		Short: "Simulate node failures: stop, kill, freeze, partition, delay",
		Long: `Simulate node failures.

The commands stop, start, kill, freeze and thaw act on daemons; their rules stay active. The commands cut,
lose, unplug, plug and bend act on the network between nodes, and heal reverts them.`,
	}
	cmd.AddCommand(
		perNode(flags, "stop", "Stop daemons with SIGTERM; rules stay active", withoutContext((*lab.Lab).StopDaemon)),
		perNode(flags, "start", "Restart daemons and wait until they respond", (*lab.Lab).StartDaemon),
		perNode(flags, "kill", "Kill daemons with SIGKILL; rules stay active", withoutContext((*lab.Lab).KillDaemon)),
		perNode(flags, "freeze", "Suspend daemons (SIGSTOP)", withoutContext((*lab.Lab).FreezeDaemon)),
		perNode(flags, "thaw", "Resume suspended daemons (SIGCONT)", withoutContext((*lab.Lab).ThawDaemon)),
		perNode(flags, "unplug", "Take the nodes' network links down", withoutContext((*lab.Lab).Unplug)),
		perNode(flags, "plug", "Bring the nodes' network links up", withoutContext((*lab.Lab).Plug)),
		cut(flags), lose(flags), bend(flags), heal(flags),
	)
	return cmd
}

// nodeAction is a method of a lab that acts on one node.
type nodeAction func(l *lab.Lab, ctx context.Context, node string) error

func withoutContext(method func(*lab.Lab, string) error) nodeAction {
	return func(l *lab.Lab, _ context.Context, node string) error { return method(l, node) }
}

// perNode returns a command that performs an action on each named node, and stops at the first error.
func perNode(flags *labFlags, name, short string, action nodeAction) *cobra.Command {
	return &cobra.Command{
		Use:   name + " NODE...",
		Short: short,
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := flags.open()
			if err != nil {
				return err
			}
			for _, node := range args {
				if err := action(l, cmd.Context(), node); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func traffic(gossip bool) lab.Traffic {
	if gossip {
		return lab.Gossip
	}
	return lab.All
}

func cut(flags *labFlags) *cobra.Command {
	var from []string
	var gossip bool
	cmd := &cobra.Command{
		Use:     "cut NODE... [--from NODE,...] [--gossip]",
		Short:   "Partition nodes from others, until heal",
		Example: "  bulkhead-lab node cut n1 n2            # these two from all the others\n  bulkhead-lab node cut n1 --from n3 --gossip",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := flags.open()
			if err != nil {
				return err
			}
			return l.Cut(traffic(gossip), args, from)
		},
	}
	cmd.Flags().StringSliceVar(&from, "from", nil, "the other side (default: all others)")
	cmd.Flags().BoolVar(&gossip, "gossip", false, "affect only gossip, not pod traffic")
	return cmd
}

func lose(flags *labFlags) *cobra.Command {
	var gossip bool
	cmd := &cobra.Command{
		Use:   "lose PERCENT NODE... [--gossip]",
		Short: "Drop this percentage of the nodes' packets; 0 ends it",
		Args:  cobra.MinimumNArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			var percent int
			if _, err := fmt.Sscanf(strings.TrimSuffix(args[0], "%"), "%d", &percent); err != nil {
				return fmt.Errorf("loss %q: want a percentage from 0 to 99", args[0])
			}
			l, err := flags.open()
			if err != nil {
				return err
			}
			return l.Lose(traffic(gossip), percent, args[1:]...)
		},
	}
	cmd.Flags().BoolVar(&gossip, "gossip", false, "affect only gossip, not pod traffic")
	return cmd
}

func shapeFlags(cmd *cobra.Command) *lab.Shape {
	s := &lab.Shape{}
	f := cmd.Flags()
	f.DurationVar(&s.Delay, "delay", 0, "delay of each frame, in each direction")
	f.DurationVar(&s.Jitter, "jitter", 0, "maximum additional random delay, which reorders frames")
	f.IntVar(&s.Duplicate, "duplicate", 0, "percentage of frames to duplicate")
	f.IntVar(&s.Lose, "lose", 0, "percentage of frames to drop")
	return s
}

func bend(flags *labFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "bend NODE...",
		Short:   "Delay, duplicate, reorder and drop the nodes' frames, until heal",
		Example: "  bulkhead-lab node bend n1 n2 --delay 20ms --jitter 30ms --duplicate 5",
		Args:    cobra.MinimumNArgs(1),
	}
	s := shapeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		l, err := flags.open()
		if err != nil {
			return err
		}
		for _, n := range args {
			if err := l.Bend(cmd.Context(), n, *s); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

func heal(flags *labFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "heal [NODE...]",
		Short: "Remove all network faults from these nodes (default: all nodes)",
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := flags.open()
			if err != nil {
				return err
			}
			return l.Heal(args...)
		},
	}
}

// relay returns the internal command that the command "bend" starts.
func relay() *cobra.Command {
	var port string
	cmd := &cobra.Command{Use: "relay", Short: "Relay a node's frames in user space", Hidden: true, Args: cobra.NoArgs}
	s := shapeFlags(cmd)
	cmd.Flags().StringVar(&port, "port", "", "the node's end on the LAN")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if port == "" {
			return errors.New("relay: want --port")
		}
		return lab.RunRelay(cmd.Context(), port, *s)
	}
	return cmd
}
