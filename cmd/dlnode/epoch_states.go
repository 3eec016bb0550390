package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/job"
)

// checkEpochReader returns an error if a job would wait forever for a reader of its epoch states.
func (m *Main) checkEpochReader(j *job.Job) error {
	if j.Checkpoint.EpochStates && m.stream == nil {
		return usage("checkpoint.epoch_states makes training wait until a program has read the state of each epoch. " +
			"Remove the field, which does not change the result, or let that program run train or launch with --events")
	}
	return nil
}

// collectInterval is the time between two looks for the offers of local nodes, which wait meanwhile.
const collectInterval = 10 * time.Millisecond

// printEpochStates prints the epoch states of the nodes on this machine, if the job has any, until end is called. It
// begins once a node has accepted the directory of the checkpoints, which may hold another run. group may be nil.
func (m *Main) printEpochStates(j *job.Job, checkpoints string, group *runner.Group) (end func() error) {
	if m.stream == nil || !j.Checkpoint.EpochStates {
		return func() error { return nil }
	}
	var box *outbox.Outbox
	collect := func() (err error) {
		if run := m.stream.readyRun(); box == nil && run != nil && group.Leads() {
			box, err = outbox.Open(checkpoints, *run, m.stream.Line)
		}
		if box != nil {
			err = box.Collect()
		}
		if err != nil {
			return fmt.Errorf("cannot hand over the state of an epoch: %w", err)
		}
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	var collecting sync.WaitGroup
	collecting.Go(func() {
		log, flush := repeat.Logger(m.stream.Log())
		defer flush()
		for notify.Wait(ctx, nil, collectInterval) {
			if err := collect(); err != nil {
				log.Warn(err.Error() + "; training waits")
				notify.Wait(ctx, nil, time.Second)
			}
		}
	})
	return func() error {
		cancel()
		collecting.Wait()
		return collect()
	}
}
