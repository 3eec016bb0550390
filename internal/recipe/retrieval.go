package recipe

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/nearest"
	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/nn"
)

// retrieval trains embeddings with which a query finds its documents. Its negatives are the other documents of its microbatch. The job
// fixes that, so the result does not depend on the cluster.
type retrieval struct{ embedding }

const retrievalLoss = "multiple_negatives_ranking"

func (retrieval) Objective() (string, []string) { return retrievalLoss, nil }

func (retrieval) is(o Output) bool { return o.loss.Labels == nn.RankingLabels }

func (k retrieval) suits(d Data, _ *Base) bool {
	return reads(d.Spec, trait.Pairs) && OfPairs(d.Info) == k
}

func (k retrieval) plan(d Data, b *Base) (Plan, error) {
	p := k.tuning(k, "retrieval", d, b)
	if prompts := *d.Info.Preprocess.Prompts; prompts != (dataset.Prompts{}) {
		p.Notes = []string{fmt.Sprintf("The model puts %q before each query, and %q before each document", prompts.Query, prompts.Document)}
	}
	return p, nil
}

// NeedsMicrobatch reports whether a smaller microbatch would make a task easier, and the model worse.
func NeedsMicrobatch(k Kind) bool { return k == Retrieval }

// searchDepth is the number of results that are judged.
const searchDepth = 10

var searchMeasures = []Measure{
	{"ndcg_at_10", "nDCG@10", Fraction}, {"mrr_at_10", "MRR@10", Fraction}, {"recall_at_1", "recall@1", Fraction}, {"recall_at_10", "recall@10", Fraction},
}

// Score searches the documents of all records, including the negatives, for each query. A query counts once, in its first record. Only the
// embeddings of the documents are kept.
func (retrieval) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	c := &collection{queryOf: map[float32]int{}, documentOf: map[float32]int{}}
	if err := s.Samples(ctx, func(x, label []float32) { c.add(o, x, label) }); err != nil {
		return nil, err
	}
	index := nearest.New(len(c.documents), o.Units/o.texts)
	if err := s.Embed(ctx, "documents", c.documents, index.Add); err != nil {
		return nil, err
	}
	query, popular := 0, c.mostWanted()
	err := s.Embed(ctx, "queries", c.queries, func(embeddings []float32) {
		for _, found := range index.Search(embeddings, searchDepth) {
			m := &c.results[c.queries[query].Record]
			m.Given, m.Values, m.Trivial = c.excerpts[found[0].Index], c.judge(query, found), c.judge(query, popular)
			query++
		}
	})
	return &Results{Baseline: "the same documents for every query", Measures: searchMeasures, Records: c.results, Documents: len(c.documents)}, err
}

// A collection holds the distinct queries and documents of some records.
type collection struct {
	results             []RecordResult
	queries, documents  []TextIndex     // where each occurs first
	queryOf, documentOf map[float32]int // their indices, by the IDs in the labels
	excerpts            []string        // of the documents
	right               [][]float32     // for each query, the IDs of its documents, of which a sample of the records may lack some
}

// notScored are the values of a record that repeats a query.
var notScored = slices.Repeat([]float64{math.NaN()}, len(searchMeasures))

// add adds the next record, whose label is as in nn.RankingLabels.
func (c *collection) add(o Output, x, label []float32) {
	record := len(c.results)
	for j := 1; j < o.texts; j++ {
		if _, known := c.documentOf[label[j]]; !known && label[j] != pairs.Absent {
			c.documentOf[label[j]] = len(c.documents)
			c.documents = append(c.documents, TextIndex{record, j})
			c.excerpts = append(c.excerpts, o.excerpt(x, j))
		}
	}
	query, known := c.queryOf[label[0]]
	if !known {
		query = len(c.queries)
		c.queryOf[label[0]] = query
		c.queries = append(c.queries, TextIndex{record, 0})
		c.right = append(c.right, slices.Clone(label[o.texts:]))
	}
	c.right[query] = append(c.right[query], label[1])
	c.results = append(c.results, RecordResult{Input: o.excerpt(x, 0), Expected: c.excerpts[c.documentOf[label[1]]], Values: notScored})
}

// rightFor returns the indices of the documents of a query.
func (c *collection) rightFor(query int) map[int]bool {
	right := map[int]bool{}
	for _, id := range c.right[query] {
		if document, searched := c.documentOf[id]; searched {
			right[document] = true
		}
	}
	return right
}

// mostWanted returns the baseline's search results: the best documents for a search that ignores its query.
func (c *collection) mostWanted() []nearest.Hit {
	wanted, all := make([]int, len(c.documents)), make([]nearest.Hit, len(c.documents))
	for query := range c.queries {
		for document := range c.rightFor(query) {
			wanted[document]++
		}
	}
	for i := range all {
		all[i].Index = i
	}
	slices.SortStableFunc(all, func(a, b nearest.Hit) int { return wanted[b.Index] - wanted[a.Index] })
	return all[:min(len(all), searchDepth)]
}

// judge returns the searchMeasures of the documents that a query has found, the best first.
func (c *collection) judge(query int, found []nearest.Hit) []float64 {
	right := c.rightFor(query)
	var gain, ideal, reciprocal, hits float64
	for rank, hit := range found {
		discount := 1 / fmath.Log(float64(rank+2))
		if rank < len(right) {
			ideal += discount
		}
		if right[hit.Index] {
			gain += discount
			reciprocal = max(reciprocal, 1/float64(rank+1))
			hits++
		}
	}
	all := float64(len(right))
	return []float64{gain / ideal, reciprocal, binaryValue(right[found[0].Index]) / all, hits / all}
}
