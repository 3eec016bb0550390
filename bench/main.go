// Command bench measures dlnode, and compares it with other frameworks. It runs on Linux, in this directory:
//
//	go run .                   # lists the benchmarks
//	go run . training -help    # lists the flags of one
//
// README.md describes the methods and their limits.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/dlnode/dlnode/bench/allreduce"
	"github.com/dlnode/dlnode/bench/cluster"
	"github.com/dlnode/dlnode/bench/cores"
	"github.com/dlnode/dlnode/bench/latency"
	"github.com/dlnode/dlnode/bench/lora"
	"github.com/dlnode/dlnode/bench/memory"
	"github.com/dlnode/dlnode/bench/nodes"
	"github.com/dlnode/dlnode/bench/pretrained"
	"github.com/dlnode/dlnode/bench/results"
	"github.com/dlnode/dlnode/bench/training"
)

// command is a harness.Command with any type of result.
type command interface {
	Describe() (name, summary string)
	Main(ctx context.Context, args []string) error
}

var commands = []command{
	results.Command,
	training.Command, lora.Command, memory.Command, cores.Command, latency.Command,
	cluster.Command, cluster.Keras, cluster.FirstJob, cluster.Torch, cluster.AllReduce, cluster.Steps,
	nodes.Command, nodes.Recovery,
	allreduce.Command, allreduce.Schedules,
	pretrained.Probabilities, pretrained.Answers, pretrained.Sample,
}

func main() {
	// A signal ends the context, so that namespaces, cgroups and files are removed.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	err := run(ctx, os.Args[1:])
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 2 && args[0] == training.TurnFlag {
		return training.RunTurn(ctx, args[1])
	}
	if len(args) == 2 && args[0] == cluster.RankFlag {
		return cluster.RunRank(ctx, args[1])
	}
	usage := "usage: bench COMMAND [flags]; bench COMMAND -help lists the flags\n"
	for _, c := range commands {
		name, summary := c.Describe()
		if len(args) > 0 && args[0] == name {
			return c.Main(ctx, args[1:])
		}
		usage += fmt.Sprintf("\n  %-18s %s", name, summary)
	}
	return errors.New(usage)
}
