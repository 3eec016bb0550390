package main

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// measure prints the held-out loss of a run's base, of the run, and of the GGUF file that was exported from it. The file's weights take the
// place of the run's, so all three are evaluated on the same tokens, and only one model is in memory at a time.
func (cmd *exportCommand) measure(ctx context.Context, r *run.Run, file string) error {
	req := cmd.evaluation()
	req.Model, req.Metrics = r, true
	req.Notify = func(n dataset.Note) { cmd.notef("%s", run.NoteText(n)) }
	result, err := evaluate.Run(ctx, req)
	if err != nil {
		return err
	}
	req.Notify = nil // the notes would be the same
	tuned := float64(result.Values[0].Value)
	base, hasBase, err := baseLoss(ctx, req)
	if err != nil {
		return err
	}
	if err := replaceWeights(ctx, req.Loader, r, file); err != nil {
		return err
	}
	if result, err = evaluate.Run(ctx, req); err != nil {
		return err
	}
	exported := float64(result.Values[0].Value)

	var t table
	kept := ""
	if hasBase {
		t.add("  base", fmt.Sprintf("%.4f", base))
		if base > tuned {
			kept = fmt.Sprintf("keeps %.1f %% of the run's gain", 100*(base-exported)/(base-tuned))
		}
	}
	t.add("  run", fmt.Sprintf("%.4f", tuned))
	t.add("  "+file, fmt.Sprintf("%.4f", exported), kept)
	cmd.stdout.printf("\nLoss on %s:\n", ui.Plural(result.Samples, result.Split+" sample"))
	cmd.stdout.table(t)
	return nil
}

// baseLoss evaluates the checkpoint from before the first step of the request's run, if that still exists.
func baseLoss(ctx context.Context, req evaluate.Request) (loss float64, exists bool, err error) {
	tuned := req.Model
	initial := filepath.Join(rundir.StoreOf(tuned.Path), checkpoint.Name(tuned.Snapshot.Trajectory, 0))
	if !files.Exists(initial) {
		return 0, false, nil
	}
	req.Loader.BaseIndex = tuned.Snapshot.BaseIndex
	if req.Model, err = req.Loader.OpenToEvaluate(ctx, initial, tuned.Snapshot.Model); err != nil {
		return 0, false, err
	}
	result, err := evaluate.Run(ctx, req)
	if err != nil {
		return 0, false, err
	}
	return float64(result.Values[0].Value), true, nil
}

// replaceWeights gives a run the weights of a file into which its adapters were merged. The adapters become zeros.
func replaceWeights(ctx context.Context, l run.Loader, r *run.Run, file string) error {
	adapters := slices.DeleteFunc(slices.Clone(r.Snapshot.Model), func(t checkpoint.Tensor) bool { return !family.IsAdapter(t.Name) })
	for i, t := range adapters {
		adapters[i] = checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: make([]float32, t.Values().Len())}
	}
	r.Snapshot.Model, r.Snapshot.BaseIndex = nil, nil // both refer to the frozen tensors
	debug.FreeOSMemory()
	exported, err := l.OpenModel(ctx, file)
	if err != nil {
		return err
	}
	r.Snapshot.Model = append(adapters, exported.Snapshot.Model...)
	return nil
}
