package main

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/rundir"
)

// withForkCommand adds a command to the error about a directory that has another run: it trains the job from that run's last checkpoint,
// which is in from, in a directory next to dir. words are the subcommand and its other flags.
func withForkCommand(err error, words []string, from, dir, jobFile string) error {
	fork := []string{"--fork", from, "--dir", rundir.Dir(dir).Beside("-fork"), jobFile}
	return fmt.Errorf("%w\nTo fork the run:\n  %s", err, shellText(slices.Concat([]string{"dlnode"}, words, fork)))
}
