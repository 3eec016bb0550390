package draft

import (
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/recipe"
)

// languageJob writes the job for a language model: a small transformer that trains in minutes on a laptop.
func (b *writer) languageJob(f firstJob) {
	const width, steps = 64, 100
	d, p := f.subject, planOf(f.Data)
	generate := advice.Dlnode("generate", d.runDir()).With(promptFor(d.Info).Words()...).Flag("temperature", "0.8")
	b.header(f, p.Summary, "To generate: "+generate.String())
	b.line("data: # for text classification with one folder per class, use text_folder instead")
	var entries []string
	for _, field := range b.fieldsOf(d) {
		entries = append(entries, entry(field))
	}
	b.line("  %s: {%s} # context length in characters", d.Spec.Kind(), strings.Join(entries, ", "))
	b.line("\nmodel: # for better results: embedding_dim 128, intermediate_dim 512, and four transformer_decoder layers")
	b.line("  - token_and_position_embedding: {vocabulary_size: %d, sequence_length: %d, embedding_dim: %d, name: embedding}", d.Info.Classes, *trait.Of(d.Spec).Length, width)
	for range 2 {
		b.line("  - transformer_decoder: {intermediate_dim: %d, num_heads: 4, activation: gelu, normalize_first: true}", 4*width)
	}
	b.line("  - layer_normalization")
	b.line("  - shared: {layer: embedding, reverse: true} # the output projection is tied to the embedding")
	b.line("  - activation: softmax")
	b.line("loss: %s # next-character prediction", p.Loss)
	b.line("metrics: %s\n", list(p.Metrics))
	b.line("optimizer: {adamw: {learning_rate: 0.003}}")
	b.line("clip_norm: 1")
	b.batch(f)
	b.line("epochs: 20")
	b.line("steps_per_epoch: %d", steps)
	if d.Samples < recipe.FewSequences {
		b.line("# The corpus is too small for a validation split. A few thousand lines are a good start.")
		return
	}
	b.line("validation: {split: 0.1} # the end of the text")
	b.line("early_stopping: {monitor: val_loss, patience: 3, restore_best: true}")
}

// promptFor returns a --prompt flag, or "" if the prompt's characters are not in the vocabulary.
func promptFor(info dataset.Info) advice.Command {
	const prompt = "The "
	if p := info.Preprocess; p != nil && p.Windows != nil && p.Windows.Read(prompt) != prompt {
		return advice.Command{}
	}
	return advice.Flag("prompt", prompt)
}
