package job

import "github.com/dlnode/dlnode/internal/format/field"

// maxPooled is the largest Batch.Pooled.
const maxPooled = 1024

// pooled checks the fields of pooled steps, and those that cannot be combined with them.
func (c *checker) pooled(j *Job) {
	b := j.Batch
	c.check("batch", field.Between("pooled", b.Pooled, 0, maxPooled))
	if b.Pooled > 0 {
		const since = ", since the job pools its steps"
		c.check("batch",
			field.Check(b.Microbatch == b.Global, "microbatch", b.Microbatch, "batch.global = %d"+since, b.Global))
		hasCalls := j.Feed != nil && j.Feed.Calls // whose writer ends the epochs
		c.check("",
			field.Check(j.FollowsKeras() || hasCalls, "definitions", OwnDefinitions, "keras"+since),
			field.Check(j.Shuffle != ShuffleShards, "shuffle", j.Shuffle, "global or none"+since))
	}
	if b.Pooled > 0 && j.Program == nil && (j.Sync == nil || j.Sync.LocalSteps <= 1) {
		isValid := b.RateFactor >= 0 && b.RateFactor <= maxPooled
		c.check("batch",
			field.Check(isValid, "rate_factor", b.RateFactor, "0 to %d", maxPooled),
			field.AtLeast("rate_warmup", b.RateWarmup, 0))
		return
	}
	const want = "0, since it applies only to pooled steps of layers"
	c.check("batch",
		field.Check(b.RateFactor == 0, "rate_factor", b.RateFactor, want),
		field.Check(b.RateWarmup == 0, "rate_warmup", b.RateWarmup, want))
}
