package infer

import (
	"context"
	"fmt"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// An Entity is a span of a text, such as a name.
type Entity struct {
	Type        string
	Text        string
	Start, End  int     // in code points, as in Python; End is exclusive
	Offset      int     // of Text in the input, in bytes
	Probability float32 // the mean of those of its words' tags
}

// A taggedText is a text whose windows are being predicted.
type taggedText struct {
	text  string
	words []tagged.Word
	tags  []Class // of the words so far
}

// flushTexts is flush for a model that finds entities. The windows of all pending texts share batches.
func (b *batcher) flushTexts(ctx context.Context) error {
	pending := b.pending
	b.pending = b.pending[:0]
	batch, texts := make([]Prediction, len(pending)), make([]*taggedText, len(pending))
	queue := windowQueue{network: b.network}
	for i, s := range pending {
		batch[i] = predictionOf(s)
		if s.Decode == nil {
			continue
		}
		if s.Text == nil {
			return inference.Incompatible(fmt.Errorf("%s%s finds entities, and takes only texts", s.Prefix(), b.model.name()))
		}
		text, err := s.Text()
		if err != nil {
			batch[i].Err = fmt.Errorf("%s%w", s.Prefix(), err)
			continue
		}
		tokens := tagged.Text{Text: text}.Tokenize(b.model.preprocess().Text)
		texts[i] = &taggedText{text: text, words: tokens.Words}
		if err := queue.add(ctx, texts[i], tokens); err != nil {
			return err
		}
	}
	if err := queue.flush(ctx); err != nil {
		return err
	}
	for i, t := range texts {
		if t != nil {
			batch[i].Entities = t.entities()
		}
	}
	return b.emit(batch)
}

// A windowQueue holds the windows that wait for a forward pass.
type windowQueue struct {
	network   *inference.Predictor
	x         []float32
	texts     []*taggedText // of each window
	positions [][]int       // of the words that it tags
}

func (q *windowQueue) add(ctx context.Context, t *taggedText, tokens *tagged.Tokens) error {
	for _, w := range tokens.Windows(nil) {
		x, positions := tokens.Sample(w)
		q.x, q.texts, q.positions = append(q.x, x...), append(q.texts, t), append(q.positions, positions)
		if len(q.texts) == q.network.BatchSize() {
			if err := q.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush appends the tags of the windows to their texts.
func (q *windowQueue) flush(ctx context.Context) error {
	y, err := q.network.Predict(ctx, q.x)
	if err != nil {
		return err
	}
	o := q.network.Whole()
	for i, t := range q.texts {
		steps := o.Decode(y[i*o.Units:], 0).Steps
		for _, at := range q.positions[i] {
			var tag Class
			tag.set(steps[at], o.Label.ClassNames)
			t.tags = append(t.tags, tag)
		}
	}
	*q = windowQueue{network: q.network}
	return nil
}

// entities joins the tags of all words, across the borders of windows.
func (t *taggedText) entities() []Entity {
	var names []string
	for _, tag := range t.tags {
		names = append(names, tag.String())
	}
	all, previous := []Entity{}, Entity{}
	for _, span := range tagged.Decode(names) {
		e := Entity{Type: span.Type, Offset: t.words[span.Start].Start}
		e.Text = t.text[e.Offset:t.words[span.End-1].End]
		e.Start = previous.Start + utf8.RuneCountInString(t.text[previous.Offset:e.Offset])
		e.End = e.Start + utf8.RuneCountInString(e.Text)
		for _, tag := range t.tags[span.Start:span.End] {
			e.Probability += tag.Probability
		}
		e.Probability /= float32(span.End - span.Start)
		all, previous = append(all, e), e
	}
	return all
}
