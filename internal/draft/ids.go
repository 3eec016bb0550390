package draft

import (
	"cmp"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	table "github.com/dlnode/dlnode/internal/data/tabular"
)

// This file writes the embedding for the ID columns of a table, and its optimizer. bench/tables compares the scores
// with other models.

func hasIDs(d subject) bool {
	_, _, bins := d.Info.IDs()
	return bins > 0
}

func isIDs(d subject, p dataset.Part) bool { return hasIDs(d) && p.Name == table.InputIDs }

// idLayers returns the layers that turn the IDs of a sample into one vector. The table starts with zeros, so that an ID
// that was not trained on contributes nothing.
func idLayers(d subject) network {
	lo, hi, bins := d.Info.IDs()
	const embedding = "embedding: {input_dim: %d, output_dim: %d, sparse: true, embeddings_initializer: zeros}"
	return network{fmt.Sprintf(embedding, bins, embeddingWidth(hi-lo, d.Samples)), "flatten: {}"}
}

// embeddingWidth returns the size of the vector of an ID. Many columns get narrower vectors, since the time of a step
// grows with their total. More samples can train a larger total.
func embeddingWidth(columns, samples int) int {
	const narrowest, widest = 4, 16
	const leastTotal, mostTotal, samplesPerElement = 160, 320, 50_000
	width, total := widest, min(max(leastTotal, samples/samplesPerElement), mostTotal)
	for width > narrowest && width*columns > total {
		width /= 2
	}
	return width
}

// tableOptimizer writes the optimizer of the embedding.
//
// Adagrad's epsilon keeps a rare ID from fitting its few samples at once. The loss is a mean, so the squared gradient
// of one sample falls with the square of the batch, and for large batches epsilon must fall too.
func (b *writer) tableOptimizer(f firstJob) {
	const largestEpsilon = 1e-7
	batch := float64(cmp.Or(f.Settings.count(BatchSize), f.globalBatch()))
	epsilon := twoDigits(min(largestEpsilon, 1/(batch*batch)))
	rate := "0.1"
	if f.Earlier != nil { // the accumulators start again, so large steps would undo what the rows have learned
		rate = "0.02"
	}
	b.line("# The optimizer of the embedding. With Adagrad, a rare ID takes large steps, and a frequent one small steps.")
	const adagrad = "{adagrad: {learning_rate: %s, initial_accumulator_value: 0, epsilon: %g}}"
	b.line("sparse_optimizer: "+adagrad, f.schedule(rate), epsilon)
}
