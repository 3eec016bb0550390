package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// A siamese model embeds each of the k texts of a sample with the same layers, and its loss is a function of the cosines between the
// first text of the sample, its query, and the other texts of the batch, the documents. The layers see a batch of n·k ordinary samples:
//
//	x [n, k, steps] ─► layers ─► [n·k, width] ─► unit length ─► cosines [n, n·k] ─► losses [n]
//
// A document that a batch repeats is computed once.

// setTexts makes a model siamese if its loss asks for that. It returns the shape that the layers get.
func (m *Model) setTexts(spec Spec, input []int) ([]int, error) {
	m.siamese = losses[spec.Loss].labels.ComparesTexts()
	switch {
	case !spec.Siamese:
		return input, nil
	case !m.siamese:
		return nil, fmt.Errorf("samples of several texts need the loss %s or %s", ranking, cosineSquared)
	case len(input) < 2 || input[0] < 2:
		return nil, fmt.Errorf("loss %s expects at least two texts in a sample, got the shape %s", spec.Loss, shapeString(input))
	}
	m.texts = input[0]
	return input[1:], nil
}

// fitSiamese is head.fitLoss for a loss that compares texts.
func (m *Model) fitSiamese(h *head) error {
	switch kind := h.lossKind.labels; {
	case h.name != "":
		return errors.New("does not support several outputs")
	case len(h.shape) != 1:
		return errors.New("expects outputs with one axis, got shape " + shapeString(h.shape) + ": add a pooling layer")
	case slices.ContainsFunc(m.tensors, func(t Tensor) bool { return t.Use == Statistic }):
		return errors.New("does not support a trainable batch normalization")
	case m.texts == 1: // for inference
	case kind == CosineLabels && (m.texts != 2 || h.target.Len != 1):
		return fmt.Errorf("expects two texts and a score, got %d texts and labels of length %d", m.texts, h.target.Len)
	case kind == RankingLabels && h.target.Len < m.texts:
		return fmt.Errorf("expects an ID for each of %d texts, got labels of length %d", m.texts, h.target.Len)
	}
	return nil
}

// siamese is the part of a workspace that such a model adds. Texts are numbered through the batch.
type siamese struct {
	k, width int
	batch    Batch     // of single texts, with the labels and weights of the samples
	given    []float32 // the inputs, of which batch lacks the repeated documents
	original []int     // for each text, the first document that equals it; for a query, itself
	units    []float32 // [n·k, width]: the embeddings, of unit length
	inverses []float32 // [n·k]: 1 over their lengths before
	cosines  []float32 // [n, n·k]
	slopes   []float32 // [n, n·k]: the derivatives of the losses by the cosines
	negative []bool    // [n·k], for one query at a time
	right    []int     // likewise
}

// resized returns a slice of length n with undefined values, in the memory of s if it fits.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// spread returns a batch with a sample for each text of b.
func (s *siamese) spread(m *Model, b *Batch) *Batch {
	ids := s.batch.IDs[:0]
	for _, id := range b.IDs {
		for j := range s.k {
			ids = append(ids, id*uint64(s.k)+uint64(j))
		}
	}
	s.given = b.X
	s.batch = Batch{N: b.N * s.k, X: append(s.batch.X[:0], b.X...), Y: b.Y, W: b.W, IDs: ids}
	s.original = resized(s.original, s.batch.N)
	for t := range s.original {
		s.original[t] = s.firstLike(t)
		for _, v := range m.vocabularies {
			if v.masked && s.original[t] != t {
				fill(row(s.batch.X, t, m.input)[v.lo:v.hi], float32(v.padding))
			}
		}
	}
	return &s.batch
}

func (s *siamese) isQuery(t int) bool { return t%s.k == 0 }

func (s *siamese) sameText(a, b int) bool {
	steps := len(s.given) / s.batch.N
	return slices.Equal(row(s.given, a, steps), row(s.given, b, steps))
}

// firstLike returns the value of original for a text.
func (s *siamese) firstLike(t int) int {
	for u := 0; u < t && !s.isQuery(t); u++ {
		if !s.isQuery(u) && s.sameText(u, t) {
			return u
		}
	}
	return t
}

// normalize returns the outputs of the layers, scaled to unit length. Zero stays zero.
func (s *siamese) normalize(out []float32) []float32 {
	const shortest = 1e-12
	s.units, s.inverses = resized(s.units, len(out)), resized(s.inverses, s.batch.N)
	for t, from := range s.original {
		v := row(out, from, s.width)
		_, squares := norms(v)
		s.inverses[t] = float32(1 / max(math.Sqrt(squares), shortest))
		kernel.Scale(row(s.units, t, s.width), v, s.inverses[t])
	}
	return s.units
}

// score computes the losses and their slopes.
func (s *siamese) score(w *Workspace) {
	texts, n := s.batch.N, s.batch.N/s.k
	s.cosines, s.slopes = resized(s.cosines, n*texts), resized(s.slopes, n*texts)
	clear(s.slopes)
	kernel.Gemm(&w.scratch, false, true, n, texts, s.width, s.units, s.k*s.width, s.units, s.width, s.cosines, texts, false)
	h, lossOf := w.m.heads[0], (*siamese).rankingLoss
	if h.lossKind.labels == CosineLabels {
		lossOf = (*siamese).cosineLoss
	}
	for i := range n {
		slopes := row(s.slopes, i, texts)
		w.losses[i] = w.weight(h, i, nil) * lossOf(s, i, row(s.cosines, i, texts), slopes)
		w.weigh(h, i, slopes)
	}
}

// gradient writes the derivative of the summed losses by the outputs of the layers, [n·k, width].
func (s *siamese) gradient(w *Workspace, d []float32) {
	texts, n := s.batch.N, s.batch.N/s.k
	kernel.Gemm(&w.scratch, true, false, texts, s.width, n, s.slopes, texts, s.units, s.k*s.width, d, s.width, false) // of the documents
	kernel.Gemm(&w.scratch, false, false, n, s.width, texts, s.slopes, texts, s.units, s.width, d, s.k*s.width, true) // of the queries
	for t, inverse := range s.inverses {
		unit, g := row(s.units, t, s.width), row(d, t, s.width)
		var along float64 // the part of g that would only change the length
		for j, u := range unit {
			along += float64(float64(u) * float64(g[j]))
		}
		for j, u := range unit {
			g[j] = (g[j] - float32(float32(along)*u)) * inverse
		}
	}
}
