package transformers

import (
	"strings"

	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/interop/internal/jobtext"
	"github.com/dlnode/dlnode/nn"
)

// defaultLength is the sequence length of a generated job. It is enough to classify most texts, and doubling it more than doubles the
// time.
const defaultLength = 128

// Job returns a job file that fine-tunes the model for text classification. name is the run's name, folder the directory with the
// tokenizer, weights the weights file, and command the training command to show in the first comment.
//
// Deprecated: Name the model in the field pretrained of a job, which also keeps its head and can be exported.
func (m *Model) Job(name, folder, weights, command string) string {
	var b strings.Builder
	line := func(format string, args ...any) { b.WriteString(escape.Sprintf(format+"\n", args...)) }
	line("# To train:  %s", command)
	line("name: %s\n", name)
	length := min(defaultLength, m.Length)
	line("data: # replace with your data, one folder per class. Texts are truncated to maxlen tokens; the model supports up to %d", m.Length)
	line("  text_folder: {path: texts, tokenizer: %s, maxlen: %d}", jobtext.Text(folder), length)
	line("model:")
	for _, l := range append(m.Layers, &nn.GlobalAveragePooling1D{}) {
		line("  - %s", jobtext.Layer(l))
	}
	line("  - dense: {name: top, units: 2, activation: softmax} # one unit per class")
	line("# trainable_from: top # train only the last layer: much faster but less accurate; try a learning rate of 0.003")
	line("# lora: {rank: 8, trainable: [top]} # train low-rank adapters and the last layer; try a learning rate of 0.001")
	line("loss: sparse_categorical_crossentropy\nmetrics: [accuracy]\n")
	line("weights: {from: %s}", jobtext.Text(weights))
	line("optimizer: {adamw: {learning_rate: 0.00005, weight_decay: 0.01}} # a low learning rate for fine-tuning")
	line("batch: {global: 16, microbatch: 8}\nepochs: 2\nvalidation: {split: 0.1}")
	return b.String()
}
