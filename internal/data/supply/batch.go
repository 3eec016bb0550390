package supply

import "context"

// A Batch holds some samples of a dataset in memory.
type Batch interface {
	// Load replaces the samples of the batch. It returns the digests of their groups, which may repeat and are valid
	// until the next call.
	Load(ctx context.Context, samples []int) ([]Digest, error)
}

// A Digest identifies the bytes that the samples of a group were decoded from.
type Digest struct {
	Group int
	Value uint64 // never 0
}

// NewBatch returns an empty batch, and a view of d that takes samples from it. The view must not be read during
// [Batch.Load]. A dataset without a method NewBatch is its own view. D is dataset.Dataset.
func NewBatch[D Dataset](d D) (view D, b Batch) {
	if own, ok := Dataset(d).(interface{ NewBatch() (D, Batch) }); ok {
		return own.NewBatch()
	}
	return d, PlainBatch()
}
