package evaluate

import (
	"context"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/recipe"
)

// Embed fills samples with any texts, since the model embeds each on its own.
func (m model) Embed(ctx context.Context, what string, texts []recipe.TextIndex, visit func(embeddings []float32)) error {
	p, k := m.predictor(), m.data.Info().Texts()
	tokens, width := p.Model.InputLen()/k, p.Model.OutputLen()/k
	var xs []float32
	one, done := m, 0
	for batch := range slices.Chunk(texts, k*p.BatchSize()) {
		xs = xs[:0]
		for _, at := range batch {
			one.samples = m.samples[at.Record:][:1]
			if err := one.Samples(ctx, func(x, _ []float32) { xs = append(xs, x[at.Text*tokens:][:tokens]...) }); err != nil {
				return err
			}
		}
		for len(xs)%(k*tokens) != 0 {
			xs = append(xs, xs[:tokens]...)
		}
		out, err := p.Predict(ctx, xs)
		if err != nil {
			return err
		}
		visit(out[:len(batch)*width])
		runtime.GC() // or the garbage would grow as large as the embeddings that the caller keeps
		done += len(batch)
		m.report("embedding", what, done, len(texts))
	}
	return nil
}
