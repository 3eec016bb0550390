package dataset

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/pairs"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// pairWriter packs pairs. It reads them twice, since the label of a row depends on the other rows.
type pairWriter struct {
	*Pairs
	w       *setWriter
	rows    *source.Records
	reader  *pairs.Reader
	steps   *Preprocess
	samples []*pairs.Sample // by row; nil for an invalid one
	queries []record.Key    // by row: a digest that ignores case and spaces
	longest int             // tokens of a text
}

func (p *Pairs) write(ctx context.Context, w *setWriter, rows *source.Records, steps *Preprocess) error {
	reader, err := p.columns().In(rows.Header)
	if err != nil {
		return err
	}
	c := &pairWriter{Pairs: p, w: w, rows: rows, reader: reader, steps: steps}
	if err := rows.Identify(ctx, record.Pair, record.SamePair, c.appendInputs); err != nil {
		return err
	}
	if err := c.account(ctx); err != nil {
		return err
	}
	if err := c.scan(ctx); err != nil {
		return err
	}
	if err := c.arrange(); err != nil {
		return err
	}
	return w.write(ctx, rows, c.relate(), c.encode)
}

// account records the roles of the columns. Without a score, every pair is assumed to match.
func (c *pairWriter) account(ctx context.Context) (err error) {
	c.columns().Account(c.rows.Usage)
	if c.Score == "" {
		c.rows.Usage.AssumeRating(pairs.Scores(c.rows.Header)...)
		err = c.rows.Observe(ctx)
	}
	c.w.account(c.rows.Usage)
	return err
}

func (c *pairWriter) appendInputs(dst []byte, _ int, fields [][]byte) []byte {
	r, _ := c.reader.Read(fields) // scan reports an invalid record
	for _, s := range r.Texts(1) {
		dst = record.AppendText(dst, []byte(s))
	}
	return dst
}

func (c *pairWriter) read(_ int, fields [][]byte) (pairs.Record, error) {
	r, err := c.reader.Read(fields)
	if math.Abs(r.Score) > c.MaxScore {
		return r, fmt.Errorf("column %s: %v is beyond max_score, which is %v", c.Score, r.Score, c.MaxScore)
	}
	return r, err
}

// prompted returns the texts of a sample, each after its prompt.
func (c *pairWriter) prompted(r pairs.Record) []string {
	texts := r.Texts(c.MaxDocuments)
	for i, s := range texts {
		switch {
		case c.Score != "":
			texts[i] = c.steps.Text.Prompt + s
		case i == 0:
			texts[i] = c.steps.Prompts.Query + s
		default:
			texts[i] = c.steps.Prompts.Document + s
		}
	}
	return texts
}

// scan numbers the texts, reports on them, and removes the invalid rows.
func (c *pairWriter) scan(ctx context.Context) error {
	const rowsPerTask = 64
	rows, ids, counter, surplus := c.rows, pairs.Texts{}, text.NewCounter(c.steps.Text.Options), 0
	exact := numerics.DistinctCopies.In(c.w.numerics) && rows.Evaluated == nil // all models are evaluated on the same documents
	c.samples, c.queries = make([]*pairs.Sample, rows.Len()), make([]record.Key, rows.Len())
	err := source.Map(ctx, rows, slices.Concat(source.InFileOrder(rows.Train), rows.Test), rowsPerTask, c.read, func(row int, r pairs.Record, err error) error {
		if err != nil {
			rows.Failures.Add(err)
			return nil
		}
		c.samples[row] = &pairs.Sample{Texts: ids.IDs(r.Texts(c.MaxDocuments), exact), Positives: ids.IDs(r.Positives, exact)}
		c.queries[row] = record.OfBytes(record.AppendText(nil, []byte(r.Query)))
		surplus += max(0, len(r.Positives)+len(r.Negatives)-c.MaxDocuments)
		for _, s := range c.prompted(r) {
			counter.Add(s)
		}
		if len(ids) > pairs.MaxTexts {
			return rows.Errorf(row, "the table has more than %d distinct texts", pairs.MaxTexts)
		}
		return nil
	})
	invalid := func(row int) bool { return c.samples[row] == nil }
	rows.Train, rows.Test = slices.DeleteFunc(rows.Train, invalid), slices.DeleteFunc(rows.Test, invalid)

	stats := counter.Stats()
	c.longest = min(stats.Longest, c.steps.Text.MaxLen)
	if stats.Cut > 0 {
		c.w.Note("texts that are truncated to %d tokens (maxlen): %d of %d", c.longest, stats.Cut, stats.Texts)
	}
	warnOfTokens(c.w, "texts", stats, c.steps.Text)
	if surplus > 0 {
		c.w.Note("documents that are not used, because their rows have more than %d (max_documents): %d", c.MaxDocuments, surplus)
	}
	return cmp.Or(err, rows.Failures.Err(len(rows.Rows("train"))))
}

// unite groups some rows, and counts those that a split may separate from the same pair in the other order. The rows of a group that is
// too large still stay with their query.
func (c *pairWriter) unite(own []int) (divided int) {
	rows := c.rows
	if rows.Unite(own, func(row int) record.Key { return c.queries[row] }) == 0 {
		return 0
	}
	queries := map[record.Key][]record.Key{} // of the ungrouped rows with each pair
	for _, row := range own {
		if form := rows.Kin.Forms[rows.ID(row)]; form != 0 && rows.Group(rows.ID(row)) == 0 {
			queries[form] = append(queries[form], c.queries[row])
		}
	}
	for _, same := range queries {
		if slices.Min(same) != slices.Max(same) {
			divided += len(same)
		}
	}
	return divided
}

// arrange shuffles the training rows by query, and cuts off the test set. The queries of a pair that occurs in both orders stay together.
func (c *pairWriter) arrange() error {
	rows, own := c.rows, c.rows.Rows("train")
	held := rows.Train[len(own):]
	rows.Divided = c.unite(own)
	record.Shuffle(rows.Order.Seed, own, func(row int) record.Key { return cmp.Or(rows.Group(rows.ID(row)), c.queries[row]) })
	trained := map[record.Key]bool{}
	for i, row := range own {
		if trained[c.queries[row]] || i > 0 && rows.Together(rows.ID(own[i-1]), rows.ID(row)) {
			c.w.manifest.Groups.Join(i)
		}
		trained[c.queries[row]] = true
	}
	others := slices.Concat(held, rows.Test)
	known := slices.DeleteFunc(slices.Clone(others), func(row int) bool { return !trained[c.queries[row]] })
	if len(known) > 0 && c.Score == "" {
		c.w.Warn("%d of %d validation and test rows have a query of the training files, such as %s, so their scores may be too optimistic",
			len(known), len(others), rows.Origin(known[0]))
	}
	if c.TestSplit == 0 || rows.Test != nil {
		return nil
	}
	cut, err := split.TrainSize(len(own), c.TestSplit)
	cut = c.w.manifest.Groups.Cut(cut, len(own))
	if cut == len(own) {
		return fmt.Errorf("test_split: column %s has the same text in every row, so the rows cannot be split", c.Query)
	}
	rows.Train, rows.Test = slices.Concat(own[:cut], held), own[cut:]
	return err
}

// relate finds the right documents of each query within its split, and describes samples that have room for all rows.
func (c *pairWriter) relate() Info {
	texts, answers, own := 0, 0, c.rows.Rows("train")
	for _, rows := range [][]int{own, c.rows.Train[len(own):], c.rows.Test} {
		samples := mapped(rows, func(row int) *pairs.Sample { return c.samples[row] })
		pairs.Relate(samples)
		for _, s := range samples {
			texts, answers = max(texts, len(s.Texts)), max(answers, len(s.Answers))
		}
	}
	info := Info{Name: c.Kind(), Input: []int{texts, c.steps.Text.MaxLen}, Target: texts + answers, Longest: c.longest, Preprocess: c.steps}
	if c.Score != "" {
		info.Target = 1
	}
	return info
}

// encode fills the place of a missing document with padding.
func (c *pairWriter) encode(row int, fields [][]byte, x, y []float32) error {
	r, err := c.read(row, fields)
	tokenizer := c.steps.Text
	ids := slices.Repeat([]int32{int32(tokenizer.PaddingID())}, len(x))
	for i, s := range c.prompted(r) {
		tokenizer.Subwords.Row(ids[i*tokenizer.MaxLen:][:tokenizer.MaxLen], s)
	}
	for i, id := range ids {
		x[i] = float32(id)
	}
	if c.Score == "" {
		c.samples[row].Label(y, len(x)/tokenizer.MaxLen)
	} else {
		y[0] = float32(r.Score / c.MaxScore)
	}
	return err
}
