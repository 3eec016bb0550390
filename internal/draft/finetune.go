package draft

import (
	"cmp"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// ExportSuffix returns the file name suffix that exports a fine-tuned model in the format of its base.
func ExportSuffix(base string) string {
	if hub.NamesGGUF(base) {
		return "-tuned.gguf"
	}
	return "-tuned/"
}

// fineTuning returns the job that fine-tunes a published model. from is its name or directory.
func fineTuning(d subject, from string, p recipe.Plan) firstJob {
	return firstJob{subject: d, From: from, Plan: p, Batch: job.Batch{Global: p.Method.Batch, Microbatch: p.Method.Micro}}
}

func (b *writer) tuningJob(f firstJob) {
	d, from, m := f.subject, f.From, f.Plan.Method
	summary := m.Name + ". Replace the data with your own."
	if d.Samples > 0 && m.Validation > 0 {
		summary = fmt.Sprintf("%s, with %d samples for training and validation.", m.Name, d.Total())
	} else if d.Samples > 0 {
		summary = fmt.Sprintf("%s, with %d training samples.", m.Name, d.Total())
	}
	export := advice.Dlnode("export", d.runDir(), d.Name+ExportSuffix(from))
	b.header(f, summary, "To use:      "+m.Command(d.runDir()).String(), "To export:   "+export.String())
	if m.Pretrained == "" {
		b.line("pretrained: %s", quote(from))
	} else {
		b.line("pretrained:\n  from: %s%s", quote(from), escape.Lines(m.Pretrained))
	}
	b.data(d)
	b.line("%s", escape.Lines(m.Fields))
	if m.Frozen {
		b.line("checkpoint: {shared_base: true} # the run directory holds the frozen weights once, as they were published")
	}
	if m.Int8 {
		b.line("precision: int8 # of the matrix products in training; the stored weights are not rounded")
	}
	b.objective(f.Plan)
	if f.Lowered {
		m.Rate = m.RateInRounds
	}
	optimizer := cmp.Or(m.Optimizer, recipe.AdamW)
	if optimizer == recipe.WhitenedMuon {
		b.line("# This optimizer for adapters suits large batches, which have work for more machines.")
	}
	b.line("optimizer: {%s: {learning_rate: {schedule: linear, initial: %s, warmup_ratio: 0.1}}}", optimizer, m.Rate)
	b.batch(f)
	b.line("epochs: %d", m.Epochs)
	if m.StepsPerEpoch > 0 {
		b.line("steps_per_epoch: %d # more than one pass over the few samples", m.StepsPerEpoch)
	}
	if m.Validation == 0 {
		b.line("# validation: {split: 0.2} # measures the model, which then learns from fewer samples")
		return
	}
	if d.Held > 0 {
		b.line("validation: {split: %v} # the dataset has its own validation set, which is used instead", m.Validation)
	} else {
		b.line("validation: {split: %v}", m.Validation)
	}
	if m.StopsEarly {
		b.line("early_stopping: {monitor: val_loss, patience: %d, restore_best: true}", max(2, m.Epochs/4))
	}
}
