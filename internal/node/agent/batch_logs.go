package agent

import (
	"bytes"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/train/report"
)

// logBatch records the results up to a state change that has trained or validated on a batch, for the job's batch_logs.
// A step may take microseconds, so they are sent together, with each tick.
func (a *agent) logBatch(c replica.Committed) {
	if !a.task.Job.BatchLogs || c.Kind != step.Update && (c.Kind != step.Evaluate || c.Means == nil) {
		return
	}
	s := a.host.Node().State()
	log := report.BatchLog{Transition: c.Version, Epoch: len(s.History), Last: c.Epoch != nil}
	switch {
	case c.Kind == step.Evaluate:
		log.Validation, log.Batch = true, c.ValidationBatch
		for _, mean := range c.Means {
			log.Values = append(log.Values, report.Number(mean))
		}
	case log.Last:
		log.Batch, log.Values = c.Step-1-stepsBefore(s, log.Epoch), c.Epoch.Train
	default:
		log.Epoch++
		log.Batch, log.Values = c.Step-1-stepsBefore(s, log.Epoch), step.EpochMeans(a.task, s)
	}
	a.addResults(&log, c.Results)
	a.batchLogs = append(a.batchLogs, log)
	a.batchLogBytes += len(log.Results)
	if log.ResultsFile != "" || a.batchLogBytes >= mostLineResults {
		a.sendBatchLogs()
	}
}

// The limits of the results within the lines that a node reports, in bytes.
const (
	mostLogResults  = 1 << 10   // of one batch; larger ones are in a file
	mostLineResults = 128 << 10 // of all batches in a line
)

// addResults gives a log the results of its batch, or the name of a file with them.
func (a *agent) addResults(log *report.BatchLog, results []byte) {
	if len(results) <= mostLogResults {
		log.Results = results
		return
	}
	name := outbox.ResultsName(log.Transition, results)
	log.ResultsFile = name
	if err := outbox.ResultsIn(a.cfg.Checkpoints).Put(name, bytes.NewReader(results)); err != nil {
		a.log.Warn("cannot store the results of a batch, so their reader has to compute them again", "error", err)
	}
}

// stepsBefore returns the number of steps of all epochs before one, which counts from 1.
func stepsBefore(s *step.State, epoch int) uint64 {
	if epoch == 1 {
		return 0
	}
	return s.History[epoch-2].Step
}

func (a *agent) sendBatchLogs() {
	if len(a.batchLogs) > 0 {
		a.report.parent.send(report.Line{Batches: &report.BatchLogs{Logs: a.batchLogs}})
		a.batchLogs, a.batchLogBytes = nil, 0
	}
}
