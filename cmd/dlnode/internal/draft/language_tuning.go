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
	how := method{name: "LoRA", use: "generate %s --prompt 'The'", rate: "0.001", batch: 8, micro: 2, epochs: minLoraEpochs, frozen: true, int8: true}
	if _, ok := d.Spec.(*dataset.Chats); ok {
		how.use = "generate %s --chat 'Hello'"
	}
	how.fields = "lora: # trains low-rank adapters; the model stays frozen\n  rank: 8\n  layers: [query, key, value, attention_output, feedforward_*]"
	var ids, names []string
	for _, id := range untrained {
		name, _ := d.Info.Preprocess.Windows.Tokenizer.Token(int32(id))
		ids, names = append(ids, fmt.Sprint(id)), append(names, strconv.Quote(name))
	}
	if ids != nil {
		how.fields += fmt.Sprintf("\n  trainable_token_indices: [%s] # the model was not trained on %s", strings.Join(ids, ", "), strings.Join(names, ", "))
	}
	if d.Samples == 0 || d.Samples >= fewWindows || d.Held {
		how.validation = min(0.1, math.Ceil(100*enoughToHold/float64(d.Samples))/100)
	}
	how.stopsEarly = d.Held || float64(d.Samples)*how.validation >= enoughToStop
	if samples := how.samples(d); samples > 0 {
		if samples*maxLoraEpochs < float64(how.batch*minLoraSteps) {
			how.batch /= 2
		}
		how.epochs = min(max(int(math.Ceil(minLoraSteps/math.Ceil(samples/float64(how.batch)))), minLoraEpochs), maxLoraEpochs)
	}
	return how.job(d, from, head{loss: "sparse_categorical_crossentropy", metrics: "accuracy"})
}
