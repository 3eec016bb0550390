package draft

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	table "github.com/dlnode/dlnode/internal/data/tabular"
)

// This file writes the embedding for the ID columns of a table, and its optimizer. bench/tables compares the scores
// with other models.

// hasIDs reports whether a table has IDs, in columns or in lists.
func hasIDs(d subject) bool {
	_, _, bins := d.Info.IDs()
	return bins > 0 || len(idLists(d.Info)) > 0
}

// hasManyIDs reports whether a table has so many IDs that most of them are rare.
func hasManyIDs(d subject) bool {
	_, _, bins := d.Info.IDs()
	for _, list := range idLists(d.Info) {
		bins = max(bins, list.Bins)
	}
	return bins >= guess.ManyBins
}

func idLists(info dataset.Info) []table.IDListColumn {
	if info.Preprocess == nil || info.Preprocess.Table == nil {
		return nil
	}
	return info.Preprocess.Table.IDLists
}

// listIndex returns the index of an input among the lists of IDs, or -1.
func listIndex(d subject, p dataset.Part) int {
	isInput := func(c table.IDListColumn) bool { return table.ListInput(c.Name) == p.Name }
	return slices.IndexFunc(idLists(d.Info), isInput)
}

// isIDs reports whether an input holds the ID columns, or a list of IDs.
func isIDs(d subject, p dataset.Part) bool {
	_, _, bins := d.Info.IDs()
	return bins > 0 && p.Name == table.InputIDs || listIndex(d, p) >= 0
}

// idLayers returns the layers that turn an input of IDs into one vector. A table starts with zeros, so that an ID that
// was not trained on contributes nothing.
func idLayers(d subject, p dataset.Part) network {
	lo, hi, bins := d.Info.IDs()
	lists := idLists(d.Info)
	width := embeddingWidth(hi-lo+len(lists), d.Samples)
	const embedding = "embedding: {input_dim: %d, output_dim: %d, sparse: true, embeddings_initializer: zeros%s}"
	if k := listIndex(d, p); k >= 0 {
		return network{fmt.Sprintf(embedding, lists[k].Bins, width, ", mask_zero: true"), "global_average_pooling1d: {}"}
	}
	return network{fmt.Sprintf(embedding, bins, width, ""), "flatten: {}"}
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

// hasSparseWords reports whether the embeddings of a table's texts get the sparse optimizer. They learn slowly at the
// rate of the dense layers, but a job has only one sparse optimizer, and IDs would overfit at the rate of words.
func (f firstJob) hasSparseWords() bool {
	return f.Table != nil && kindOf(f.subject) == texts && !hasIDs(f.subject)
}

// tableOptimizer writes the optimizer of the embedding.
//
// Adagrad's epsilon keeps a rare ID from fitting its few samples at once. The loss is a mean, so the squared gradient
// of one sample falls with the square of the batch, and for large batches epsilon must fall too.
func (b *writer) tableOptimizer(f firstJob) {
	const largestEpsilon = 1e-7
	batch := float64(cmp.Or(f.Settings.count(BatchSize), f.globalBatch()))
	epsilon := twoDigits(min(largestEpsilon, 1/(batch*batch)))
	rate, key := 0.1, "ID"
	if f.hasSparseWords() { // the average over a text, and its dropout, damp each word
		rate, epsilon, key = 0.3, twoDigits(0.04/(batch*batch)), "word"
	} else if f.Table != nil { // the rows have no weight decay, so many passes need smaller steps
		rate /= math.Sqrt(float64(f.Table.passes))
	}
	if f.Earlier != nil {
		rate /= continuedSlowdown
	}
	schedule := decimal(twoDigits(rate))
	if !f.hasSparseWords() {
		schedule = f.schedule(schedule)
	}
	const text = "# The optimizer of the embedding. With Adagrad, a rare %s takes large steps, and a frequent one " +
		"small steps."
	b.line(text, key)
	const adagrad = "{adagrad: {learning_rate: %s, initial_accumulator_value: 0, epsilon: %g}}"
	b.line("sparse_optimizer: "+adagrad, schedule, epsilon)
}
