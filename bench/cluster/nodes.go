package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// trial is one start of `dlnode run` on all machines of a model.
type trial struct {
	model
	job            jobFile
	apart          bool   // each machine trains alone
	standby        bool   // nodes may go on standby
	fullRoundsFrom uint64 // see overlay/ramp.go.txt
	enough         func(*timeline) bool
}

// train runs a trial until enough is true for each run or the run is finished. It returns a timeline for each run.
func (b *bench) train(ctx context.Context, t trial) ([]timeline, error) {
	timelines := make([]timeline, 1)
	if t.apart {
		timelines = make([]timeline, t.machines)
	}
	return timelines, withRig(ctx, t.model, b.dir, func(r *rig) error {
		if err := r.limit(); err != nil {
			return err
		}
		tails, err := b.startNodes(r, t)
		if err != nil {
			return err
		}
		return r.await(func() (bool, error) {
			for i, tail := range tails {
				if err := tail.Next(timelines[i%len(timelines)].add); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return false, err
				}
			}
			return !slices.ContainsFunc(timelines, func(l timeline) bool { return !l.finished && !t.enough(&l) }), nil
		})
	})
}

// startNodes starts the nodes and returns their journals.
func (b *bench) startNodes(r *rig, t trial) (tails []*journal.Tail, err error) {
	text, err := yaml.Marshal(t.job)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(r.dir, "job.yaml")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return nil, err
	}
	env := []string{fmt.Sprint("BENCH_FULL_ROUNDS_FROM=", t.fullRoundsFrom)}
	if t.scaled() {
		env = append(env, fmt.Sprintf("BENCH_CLOCK_STRETCH=%.0f", 1000*t.stretch()), fmt.Sprint("BENCH_CLOCK_ORIGIN=", time.Now().UnixNano()))
	}
	for i := range t.machines {
		name := fmt.Sprint("node-", i)
		dir := filepath.Join(r.dir, name)
		argv := append([]string{b.program, "run", file, "--name", name, "--dir", dir, "--threads", "1"}, t.clusterFlags(i)...)
		if err := r.start(i, env, argv...); err != nil {
			return nil, err
		}
		tails = append(tails, journal.NewTail(filepath.Join(dir, journal.FileName)))
	}
	return tails, nil
}

// clusterFlags returns the flags by which a node trains with the others.
func (t trial) clusterFlags(node int) []string {
	if t.apart || t.machines == 1 {
		return nil
	}
	var others []string
	for i := range t.machines {
		if i != node {
			others = append(others, address(i)+":7946")
		}
	}
	return []string{
		"--insecure", "--bind", address(node) + ":7946", "--join", strings.Join(others, ","),
		"--expect", strconv.Itoa(t.machines), "--expect-for", "1m", "--no-standby=" + strconv.FormatBool(!t.standby),
	}
}
