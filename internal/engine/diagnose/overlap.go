package diagnose

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// Limits on the values that Overlap reads from each split.
const (
	Quick    = 1 << 26 // all of MNIST, in a fraction of a second
	Thorough = math.MaxInt64
)

const (
	maxHeld  = 1 << 20 // samples of a held-out split whose hashes are kept
	readCost = 64      // the overhead of reading a sample, in values
)

// Overlap reports how many validation and test samples also occur in the training set, with the same input and label. From 1 % of a
// split, that is a warning. validation and test may be nil. It does not read a remote dataset.
func Overlap(ctx context.Context, train, validation, test dataset.Dataset, limit int64) (notes []dataset.Note) {
	if validation == nil && test == nil || dataset.Remote(train) {
		return nil
	}
	held, sizes := map[uint64][2]int32{}, [2]int{} // how often each sample occurs in the two splits; how many samples were read
	var shared [2]int32
	splits, trained := [2]dataset.Dataset{validation, test}, 0
	err := guarded(func() (err error) {
		for i, d := range splits {
			if sizes[i], err = eachHash(ctx, d, limit, maxHeld, func(h uint64) { n := held[h]; n[i]++; held[h] = n }); err != nil {
				return err
			}
		}
		trained, err = eachHash(ctx, train, limit, train.Len(), func(h uint64) {
			n := held[h]
			shared[0], shared[1] = shared[0]+n[0], shared[1]+n[1]
			delete(held, h)
		})
		return err
	})
	if err != nil {
		return []dataset.Note{{Text: "the splits could not be checked for duplicates: " + err.Error()}}
	}
	for i, name := range []string{"validation", "test"} {
		if shared[i] == 0 {
			continue
		}
		n := dataset.Note{Text: fmt.Sprintf("%d of %d %s samples also occur in the training set", shared[i], splits[i].Len(), name)}
		if trained < train.Len() || sizes[i] < splits[i].Len() {
			n.Text = "at least " + n.Text
		}
		if n.Warning = 100*int(shared[i]) >= sizes[i]; n.Warning {
			n.Text += ", so their metrics may be too optimistic (remove duplicates from the data)"
		}
		notes = append(notes, n)
	}
	return notes
}

// eachHash passes the hashes of the first samples of d to use, and returns their number. d may be nil.
func eachHash(ctx context.Context, d dataset.Dataset, values int64, samples int, use func(uint64)) (int, error) {
	if d == nil {
		return 0, nil
	}
	nx := d.Info().InputLen()
	xy := make([]float32, nx+d.Info().Target)
	n := int(min(int64(min(samples, d.Len())), values/int64(len(xy)+readCost)))
	for i := range n {
		if _, err := dataset.ReadContext(ctx, d, i, xy[:nx], xy[nx:]); err != nil {
			return 0, fmt.Errorf("dataset %s: sample %d: %w", d.Info().Name, i, err)
		}
		use(hash(xy))
	}
	return n, nil
}

// seed differs between processes, which affects results only through collisions of 64-bit hashes.
var seed = maphash.MakeSeed()

func hash(v []float32) uint64 { return maphash.Bytes(seed, tensors.Bytes(v)) }
