package predict

import (
	"context"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
)

// Embed fills samples with any texts, since the model embeds each on its own.
func (s subject) Embed(ctx context.Context, what string, texts []recipe.Place, visit func(embeddings []float32)) error {
	model, k := inference.OfTask(&s.Task.Task, s.params), s.Data.Info().Texts()
	tokens, width := model.Model.InputLen()/k, model.Model.OutputLen()/k
	var xs []float32
	one, done := s, 0
	for batch := range slices.Chunk(texts, k*model.BatchSize()) {
		xs = xs[:0]
		for _, at := range batch {
			one.samples = s.samples[at.Record:][:1]
			if err := one.Samples(ctx, func(x, _ []float32) { xs = append(xs, x[at.Text*tokens:][:tokens]...) }); err != nil {
				return err
			}
		}
		for len(xs)%(k*tokens) != 0 {
			xs = append(xs, xs[:tokens]...)
		}
		out, err := model.Predict(ctx, xs)
		if err != nil {
			return err
		}
		visit(out[:len(batch)*width])
		runtime.GC() // or the garbage would grow as large as the embeddings that the caller keeps
		done += len(batch)
		s.report("embedding", what, done, len(texts))
	}
	return nil
}
