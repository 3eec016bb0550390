package draft

import (
	"slices"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// meantForAdamW returns a reason to use AdamW if the settings include one that people copy from published recipes.
// Otherwise it returns "".
func (s Settings) meantForAdamW() string {
	for _, name := range []string{LearningRate, BatchSize} {
		if s[name] != "" {
			return "published values of --" + name + " are meant for AdamW"
		}
	}
	return ""
}

// warnOfOtherOptimizer warns if the command changes a job in a way that would have given a new job another optimizer.
func (f *File) warnOfOtherOptimizer(j *job.Job, changed Settings) {
	reason := changed.meantForAdamW()
	if reason == "" || j.Optimizer.Kind() != recipe.WhitenedMuon || slices.Contains(f.Flags, "--optimizer") {
		return
	}
	remedy := advice.To("To write and train a job with AdamW", f.newJobCommand(f.author()))
	f.warnf("%s has the optimizer %s, but %s.\n%s", f.JobFile, recipe.WhitenedMuon, reason, remedy)
}
