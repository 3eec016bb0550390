package job

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Feed makes a run consume the batches that another program writes into its directory. The dataset must be of the kind
// "arrays", and defines the shapes of the samples.
type Feed struct {
	// Whether the feed has the training batches, and says where each epoch ends. The training samples of the dataset
	// are then only an example of a batch, and steps_per_epoch is only an estimate for the display of the progress.
	Training bool `yaml:"training"`
	// Whether the feed has validation batches after each epoch. They replace the validation set.
	Validation bool `yaml:"validation"`
	// The largest number of samples in a batch of the feed, from batch.global to 1048576. A model with synchronized
	// layers needs memory for that many.
	LargestBatch int `yaml:"largest_batch"`
	// Whether each epoch is an independent call of the writer: its result depends only on the variables with which it
	// begins and on its batches, and not on the earlier epochs of the run. A training batch then has at most
	// batch.global samples. An epoch with a validation counts as a call that only evaluates, and its state is not
	// handed over. This needs a program.
	Calls bool `yaml:"calls,later,omitempty"`
}

// feed checks the feed, and the fields that cannot be combined with one.
func (c *checker) feed(j *Job) {
	f := j.Feed
	if f == nil {
		return
	}
	c.check("feed",
		field.Check(f.Training || f.Validation, "training", false, "true, unless validation is"),
		field.Check(!f.Calls || f.Training && j.Program != nil, "calls", true,
			"false, unless a program trains on the feed"),
		field.Between("largest_batch", f.LargestBatch, min(j.Batch.Global, maxGlobalBatch), maxGlobalBatch))
	if arrays, isArrays := j.Data.(*dataset.Arrays); !isArrays && j.Data != nil {
		c.check("", field.Check(false, "data", j.Data.Kind(), "arrays, since the job has a feed"))
	} else if isArrays && f.Validation {
		isAbsent := arrays.Validation == "" && j.Validation == nil
		c.check("feed", field.Check(isAbsent, "validation", true, "false, since the job has a validation set"))
	}
	c.check("feed",
		field.Check(!f.Training || j.Sync == nil || j.Batch.Pooled > 0, "training", true,
			"false, since the job has sync"),
		field.Check(j.Sync == nil || j.Sync.LocalSteps <= 1 || j.Batch.Pooled > 0, "validation", f.Validation,
			"false with local steps"),
		field.Check(!f.Training || j.Validation == nil, "training", true, "false, since the job has validation"))
	const wantShuffle = "global or none, since the job has a feed"
	c.check("", field.Check(j.Shuffle != ShuffleShards, "shuffle", j.Shuffle, wantShuffle))
}
