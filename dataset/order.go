package dataset

import (
	"context"
	"errors"
	"math/bits"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// RowOrder has the field that keeps the samples of a file in their order.
type RowOrder struct {
	KeepOrder bool `yaml:"keep_order,later" json:"keep_order,omitempty"` // whether the test and validation samples are the last of the file, as for values over time; else the samples are shuffled first, since files are often sorted by class
}

// orderKey returns the key by which the samples are shuffled, given that of the spec; 0 keeps their order.
func (o RowOrder) orderKey(shuffle uint64) uint64 {
	switch {
	case o.KeepOrder:
		return 0
	case shuffle == 0:
		return 1
	}
	return shuffle
}

// shuffled writes a part whose samples come in another order than they can be read in: it packs them twice. Key 0 keeps the
// order.
func (w *setWriter) shuffled(ctx context.Context, meta packMeta, key uint64, fill func(*part) error) error {
	final, err := w.part(meta)
	if err != nil {
		return err
	}
	if key == 0 {
		return fill(final)
	}
	dir := filepath.Join(w.dir, "unshuffled")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	first, err := createPart(dir, meta)
	if err != nil {
		return err
	}
	if err = fill(first); err == nil {
		_, err = first.finish()
	}
	if err = errors.Join(err, first.w.Close()); err != nil {
		return err
	}
	r, err := pack.Open(dir)
	if err != nil {
		return err
	}
	order := make([]int32, first.n)
	for i := range order {
		order[i] = int32(i)
	}
	permute(key, order)
	rec := make([]byte, r.RecordLen())
	for _, i := range order {
		payload, e := r.Read(int(i), rec)
		if err = errors.Join(e, ctx.Err()); err != nil {
			break
		}
		if err = final.w.Add(r.ID(int(i)), payload); err != nil {
			break
		}
	}
	final.n, final.counts = first.n, first.counts
	return errors.Join(err, r.Close(), os.RemoveAll(dir))
}

// permute shuffles s by a key (Fisher and Yates). Key 0 keeps the order.
func permute[T any](key uint64, s []T) {
	if key == 0 || len(s) < 2 {
		return
	}
	draw := rng.New(key, rng.Data, 0, drawOrder, 0)
	// Each place, from the last one down, changes with a random one up to it. The random ones are drawn in pieces, several
	// at the same time.
	const piece = 1 << 13 // even, since a block of random numbers has those of two places
	pieces := (len(s) + piece - 1) / piece
	err := inOrder(context.Background(), pieces, func(k int) ([]uint32, error) {
		first := (pieces - 1 - k) * piece
		others := make([]uint32, min(piece, len(s)-first))
		var block [4]uint32
		for i := range others {
			if i%2 == 0 {
				block = draw.Block(uint64(first+i) / 2)
			}
			word := uint64(block[2*(i%2)]) | uint64(block[2*(i%2)+1])<<32
			j, _ := bits.Mul64(word, uint64(first+i)+1)
			others[i] = uint32(j)
		}
		return others, nil
	}, func(k int, others []uint32) error {
		first := (pieces - 1 - k) * piece
		for i, j := range slices.Backward(others) {
			s[first+i], s[j] = s[j], s[first+i]
		}
		return nil
	})
	if err != nil {
		panic(err) // neither function returns one
	}
}
