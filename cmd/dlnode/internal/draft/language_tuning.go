package draft

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
)

// The recipe for a language model. bench/pretrained/chats.py measures it.
const (
	minLoraSteps  = 100 // few samples get more epochs, to reach this many steps
	minLoraEpochs = 2
	maxLoraEpochs = 10
	enoughToStop  = 30  // validation samples; with fewer, their loss is too noisy to select an epoch
	enoughToHold  = 200 // validation samples; more would take time, and not change the result
)

// LanguageTuning returns the text of a job that fine-tunes a published language model with LoRA. from is its name or directory, and
// untrained lists the tokens whose embeddings must be trained too. If d.Samples is 0, the data is a placeholder.
func LanguageTuning(d Data, from string, untrained []int) string {
	summary, use := "LoRA. Replace the data with your own.", "--prompt 'The'"
	if d.Samples > 0 {
		summary = fmt.Sprintf("LoRA, with %d training samples.", d.Samples)
	}
	if _, ok := d.Spec.(*dataset.Chats); ok {
		use = "--chat 'Hello'"
	}
	b := &writer{published: true}
	b.header(d, summary, fmt.Sprintf("To use:      dlnode generate runs/%s %s\n# To export:   dlnode export runs/%[1]s tuned/", d.Name, use))
	b.line("pretrained: %s", Quote(from))
	b.data(d)
	b.line("lora: # trains low-rank adapters; the model stays frozen\n  rank: 8\n  layers: [query, key, value, attention_output, feedforward_*]")
	b.trainableTokens(d, untrained)
	b.line("loss: sparse_categorical_crossentropy\nmetrics: [accuracy]")
	b.line("optimizer: {adamw: {learning_rate: {schedule: linear, initial: 0.001, warmup_ratio: 0.1}}}")

	samples, split := float64(d.Samples), 0.0
	if d.Samples == 0 || d.Samples >= fewWindows || d.Held {
		split = min(0.1, math.Ceil(100*enoughToHold/samples)/100)
	}
	batch, epochs := loraLength(samples * (1 - split))
	b.line("batch: {global: %d, microbatch: 2} # enough microbatches for %d nodes", batch, batch/2)
	b.line("epochs: %d", epochs)
	if split > 0 {
		b.line("validation: {split: %v}", split)
	}
	if d.Held || samples*split >= enoughToStop {
		b.line("early_stopping: {monitor: val_loss, patience: 2, restore_best: true}")
	}
	return b.String()
}

// loraLength returns the batch size and the number of epochs for a number of training samples, which is 0 if it is unknown.
func loraLength(samples float64) (batch, epochs int) {
	if batch = 8; samples == 0 {
		return batch, minLoraEpochs
	}
	if samples*maxLoraEpochs < float64(batch*minLoraSteps) {
		batch /= 2
	}
	steps := math.Ceil(samples / float64(batch))
	return batch, min(max(int(math.Ceil(minLoraSteps/steps)), minLoraEpochs), maxLoraEpochs)
}

// trainableTokens writes the field of the lora section that trains the embeddings of some tokens, if there are any.
func (b *writer) trainableTokens(d Data, tokens []int) {
	var ids, names []string
	for _, id := range tokens {
		name, _ := d.Info.Preprocess.Windows.Tokenizer.Token(int32(id))
		ids, names = append(ids, strconv.Itoa(id)), append(names, strconv.Quote(name))
	}
	if ids != nil {
		b.line("  trainable_token_indices: [%s] # the model was not trained on %s", strings.Join(ids, ", "), strings.Join(names, ", "))
	}
}
