package dispatch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"sync"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/train/report"
)

// A resultsCopier copies each file of results from the first machine that reports it.
type resultsCopier struct {
	to outbox.Results

	mu   sync.Mutex
	last string // the name of the latest file that was copied
}

// copy returns when a file is on this machine, or has been.
func (c *resultsCopier) copy(ctx context.Context, from host.Peer, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if name <= c.last {
		return nil
	}
	err := host.CopyResults(ctx, from, name, c.to)
	if err == nil {
		c.last = name
	}
	return err
}

// fetchResults moves the files that some lines of a machine name to this one, before their reader gets the lines. It
// fails only if the connection is lost.
func (w *watcher) fetchResults(ctx context.Context, from host.Peer, lines []byte) error {
	names := resultsFiles(lines)
	if w.plan.copier == nil || len(names) == 0 {
		return nil
	}
	var failure error
	for _, name := range names {
		// An earlier command has taken a file that is missing, or the node has warned of it.
		if err := w.plan.copier.copy(ctx, from, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failure = err
		}
	}
	if errors.Is(failure, pipe.ErrLost) || ctx.Err() != nil {
		return failure
	} else if failure != nil {
		w.log.Warn(w.m.Name+": cannot copy the results of a batch, so their reader has to compute them again",
			"error", failure)
	}
	err := host.DropResults(ctx, from, names[len(names)-1])
	if err != nil && !errors.Is(err, pipe.ErrLost) && ctx.Err() == nil { // the next poll notices that
		w.log.Warn(w.m.Name+": cannot delete the results of earlier batches", "error", err)
	}
	return nil
}

// resultsFiles returns the names of the files in the logs of batches among some lines.
func resultsFiles(lines []byte) (names []string) {
	for text := range bytes.Lines(lines) {
		var l report.Line
		if !bytes.Contains(text, []byte(`"results_file"`)) || json.Unmarshal(text, &l) != nil || l.Batches == nil {
			continue
		}
		for _, log := range l.Batches.Logs {
			if log.ResultsFile != "" {
				names = append(names, log.ResultsFile)
			}
		}
	}
	return names
}
