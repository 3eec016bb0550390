package draft

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/family"
)

// languageFineTuning returns the text of a job that fine-tunes a language model.
func languageFineTuning(d Data, from string, m *family.Model) string {
	how := method{
		name: "LoRA", rate: "0.001", batch: 8, micro: 2, epochs: 3, steps: 60, stopsEarly: true, use: "generate %s --prompt 'The'",
		fields: "lora: {rank: 8, layers: [query, key, value, attention_output]} # trains low-rank adapters; the model stays frozen",
	}
	if _, ok := d.Spec.(*dataset.Chats); ok {
		how.use = "generate %s --chat 'Hello'"
	}
	if d.Samples == 0 || d.Samples >= fewWindows || d.Held {
		how.validation = validationFor(d.Samples)
	}
	how.shrink(d)
	return how.job(d, from, publishedHead(d, m))
}
