package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/train/report"
)

// jobStatesCommand is a part of the Python client's protocol: see python/dlnode/_run/_states.py.
type jobStatesCommand struct {
	*Main
	checkpoints string // of the run, with its feed
	device      devices.Choice

	task  *step.Task
	out   outbox.Offers
	run   *step.Solo   // nil until the first request
	first stateRequest // with which it has started
}

// A stateRequest asks for the state after a step. The answer has the key "dir" with a checkpoint.
// With LogsAfter, it has the keys "logs" and "results" instead, with the values and results that batch_logs reports.
type stateRequest struct {
	Step    uint64         `json:"step"`
	From    string         `json:"from"`    // a checkpoint that replaces the last answer or the initial state
	History []report.Epoch `json:"history"` // the whole history of From, which may have a short one

	LogsAfter uint64 `json:"logs_after"` // a number of batches of the feed
}

func newJobStatesCommand(m *Main) *cobra.Command {
	cmd := &jobStatesCommand{Main: m}
	c := &cobra.Command{
		Use:    "states JOB CHECKPOINTS OUTPUT",
		Short:  "Recompute the states of a run that lines of JSON on standard input ask for",
		Hidden: true,
		RunE: does(func(ctx context.Context, args []string) error {
			cmd.checkpoints = args[1]
			return cmd.serve(ctx, args[0], args[2])
		}),
	}
	addDeviceFlag(c.Flags(), &cmd.device, ownDeviceUsage)
	return c
}

func (cmd *jobStatesCommand) serve(ctx context.Context, jobFile, output string) (err error) {
	j, err := loadJob(jobFile)
	if err != nil {
		return err
	}
	l := cmd.loader()
	origin, err := l.FindOrigin(ctx, j, cmd.checkpoints, "")
	if err != nil {
		return loadError(ctx, err)
	}
	prepared, err := l.Prepare(ctx, j, origin)
	if err != nil {
		return loadError(ctx, err)
	}
	defer prepared.Close()
	var closeDevice func() error
	if cmd.task, closeDevice, err = cmd.onDevice(ctx, cmd.device, prepared.Task); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, closeDevice()) }()
	if cmd.out.Store, err = checkpoint.Open(checkpoint.OS(), output); err != nil {
		return err
	}
	defer cmd.endRun()
	for requests := json.NewDecoder(cmd.stdin); ; {
		var request stateRequest
		if err := requests.Decode(&request); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		answer, err := cmd.answer(ctx, request)
		// The card that has failed in the training may be this one.
		if devices.HasFailed(err) && cmd.device == devices.Auto {
			cmd.Remark(fmt.Sprintf("recomputing on the CPU, since %v", err))
			cmd.task, request.From, request.History = prepared.Task, cmd.first.From, cmd.first.History
			cmd.endRun()
			answer, err = cmd.answer(ctx, request)
		}
		if err != nil {
			return fmt.Errorf("recomputing the state after step %d: %w", request.Step, err)
		}
		cmd.stdout.jsonLine(answer)
	}
}

func (cmd *jobStatesCommand) answer(ctx context.Context, request stateRequest) (map[string]any, error) {
	if cmd.run == nil || request.From != "" {
		if err := cmd.startRun(request); err != nil {
			return nil, err
		}
	}
	if request.LogsAfter > 0 {
		logs, err := step.LogsAfter(ctx, cmd.run, request.LogsAfter)
		if err != nil {
			return nil, err
		}
		return map[string]any{"logs": logs, "results": step.LastResults(cmd.run)}, nil
	}
	state, err := step.StateAfter(ctx, cmd.run, request.Step)
	if err != nil {
		return nil, err
	}
	dir, err := cmd.out.Put(state)
	return map[string]any{"dir": dir}, err
}

func (cmd *jobStatesCommand) startRun(request stateRequest) (err error) {
	cmd.endRun()
	cmd.first = request
	var from *checkpoint.Snapshot
	if request.From != "" {
		if from, err = cmd.out.Store.Load(request.From); err != nil {
			return err
		}
		if err := step.SetHistory(from, request.History); err != nil {
			return err
		}
	}
	if cmd.run, err = step.NewRecomputer(cmd.task, from, 0); err != nil {
		return err
	}
	if cmd.task.HasFeed() {
		step.SetFeed(cmd.run, keptBatches(cmd.checkpoints, cmd.task))
	}
	return nil
}

func (cmd *jobStatesCommand) endRun() {
	if cmd.run != nil {
		cmd.run.Close()
		cmd.run = nil
	}
}
