package task

import (
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// shards returns how the job cuts the training set into shards, or nil if it does not.
func (t *Task) shards() *shard.Shards {
	if t.Job.Shuffle != job.ShuffleShards {
		return nil
	}
	return &shard.Shards{Window: t.Job.ShuffleWindow}
}
