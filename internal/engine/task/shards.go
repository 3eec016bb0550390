package task

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// A microbatch reads runs of consecutive samples of a table at once. The samples of a run share their row group, so
// in a sorted table they resemble each other, and a batch needs many runs. These limits determine the order, so they
// are part of the numerics.
const (
	longestRun = 256
	fewestRuns = 128 // in a batch
)

// shards returns how the job cuts the training set into shards, or nil if it does not.
func (t *Task) shards() *shard.Shards {
	if t.Job.Shuffle != job.ShuffleShards {
		return nil
	}
	s := &shard.Shards{Window: t.Job.ShuffleWindow}
	if starts := t.Supply.Starts; starts != nil {
		s.Groups, s.Run = starts, min(longestRun, t.Plan.Micro, t.Plan.Global/fewestRuns)
	}
	return s
}

// orderWarnings returns the warnings on an order of the samples that does not suit the data or the model.
func (t *Task) orderWarnings() (all []dataset.Note) {
	warn := func(format string, args ...any) {
		all = append(all, dataset.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
	}
	table, shards := t.Supply.Layout, t.Plan.Shards
	if table.Groups == 0 {
		return nil
	}
	if norms := t.BatchNorms(); len(norms) > 0 && table.Unselected > 0 {
		warn("where leaves microbatches short or empty, which distorts the statistics of layer %s "+
			"(use layer_normalization)", norms[0].Name)
	}
	if shards == nil {
		warn("the table is read in place, but every node reads all of it, sample by sample (set %s)",
			advice.Set("shuffle", job.ShuffleShards))
		return all
	}
	if lo, hi := t.Plan.Shard(0); shards.Window > 0 && shards.Window < hi-lo {
		switch table.Order {
		case supply.Sorted:
			warn("the table is sorted by its target, so shuffle_window can ruin the model: %s", noSafeWindow)
		case supply.Unknown:
			warn("the footers do not show whether the table is sorted by its target; " +
				"if it is, shuffle_window can ruin the model")
		}
	}
	norms := slices.DeleteFunc(t.BatchNorms(), func(l BatchNorm) bool { return l.Synchronized })
	if len(norms) > 0 && table.Order == supply.Sorted {
		warn("the table is sorted by its target, and a microbatch comes from one shard, so the statistics of layer %s "+
			"are those of one class (use layer_normalization)", norms[0].Name)
	}
	return all
}

const noSafeWindow = "the model would learn which windows occur together. Only whole shards are safe, " +
	"or a table that was written in random order"

// ownShards returns how many shards each of so many nodes reads. A job without shards has one for each microbatch.
func (t *Task) ownShards(nodes int) int {
	all := t.Plan.MaxMicrobatches()
	if t.Plan.Shards == nil {
		return all
	}
	return (all + nodes - 1) / nodes
}

// CacheBytes returns the size of the cache that each of so many nodes needs for the groups of its samples.
func (t *Task) CacheBytes(nodes int) int64 {
	return t.Supply.Cache.BytesFor(t.ownShards(nodes), t.Plan.MaxMicrobatches(), t.Job.ShuffleWindow)
}

// CheckCache returns an error if the cache is too small for a node's shards, when so many nodes train.
// Such a node would read its row groups again and again.
func (t *Task) CheckCache(nodes int) error {
	cache, all, window := t.Supply.Cache, t.Plan.MaxMicrobatches(), t.Job.ShuffleWindow
	own := t.ownShards(nodes)
	need, have := t.CacheBytes(nodes), cache.CacheBytes()
	if need <= have {
		return nil
	}
	const usualWindow = 100_000
	remedy := "raise --data-cache, free disk space, or add nodes"
	windowAdvice := ""
	if t.Job.SparseOptimizer != nil {
		windowAdvice = "; if the table is sorted by time, also give sparse_optimizer a constant learning_rate"
	}
	switch least := cache.BytesFor(own, all, 1); {
	case window == 0 && t.Supply.Order == supply.Sorted:
		remedy += "; shuffle_window would need less, but the table is sorted by its target, so " + noSafeWindow
	case least > have:
		remedy += "; shuffle_window helps only if the table is written with smaller row groups"
	case cache.BytesFor(own, all, usualWindow) <= have:
		remedy += fmt.Sprintf(", or set %s%s", advice.Set("shuffle_window", usualWindow), windowAdvice)
	default:
		const text = ", or set %s, which reads one row group of each shard at a time%s"
		remedy += fmt.Sprintf(text, advice.Set("shuffle_window", 1), windowAdvice)
	}
	const text = "the cache is too small: it has room for %.1f MB, but %d of the %d shards need %.1f MB (%s)"
	return fmt.Errorf(text, float64(have)/1e6, own, all, float64(need)/1e6, remedy)
}
