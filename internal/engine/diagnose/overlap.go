package diagnose

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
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

// Overlap reports how many validation and test samples also occur in the training set: as a related record, or with the
// same input and label after preprocessing. The note is a warning if there are related records, or if several samples and at least
// 1 % of a split overlap. Samples that are equal by coincidence do not count. validation and test may be nil. It does
// not read a remote dataset.
func Overlap(ctx context.Context, train, validation, test dataset.Dataset, limit int64) []dataset.Note {
	if validation == nil && test == nil || dataset.Remote(train) {
		return nil
	}
	found := newRepeats()
	var sizes [2]int // how many samples of the two splits were read
	var related [2][]bool
	splits, trained := [2]dataset.Dataset{validation, test}, 0
	err := guarded(func() (err error) {
		if related, err = relatives(ctx, train, splits); err != nil {
			return err
		}
		if related[0] != nil || related[1] != nil { // all records have been compared, and few duplicates remain to be found
			limit /= 4
		}
		for i, d := range splits {
			sizes[i], err = eachHash(ctx, d, limit, maxHeld, func(sample int, h sampleHash) {
				if related[i] == nil || !related[i][sample] {
					found.addHeldOut(i, h)
				}
			})
			if err != nil {
				return err
			}
		}
		trained, err = eachHash(ctx, train, limit, train.Len(), func(_ int, h sampleHash) { found.addTraining(h) })
		return err
	})
	if err != nil {
		return []dataset.Note{{Text: "the splits could not be checked for duplicates: " + err.Error()}}
	}
	equal := found.copies()
	var counts []string
	var atLeast, form string
	var matters bool
	for i, name := range []string{"validation", "test"} {
		alike := len(slices.DeleteFunc(related[i], func(is bool) bool { return !is }))
		shared := alike + equal[i]
		if shared == 0 {
			continue
		}
		counts = append(counts, fmt.Sprintf("%d of %d %s samples", shared, splits[i].Len(), name))
		if trained < train.Len() || sizes[i] < splits[i].Len() {
			atLeast = "at least "
		}
		if alike > 0 {
			form = " in some form"
		}
		matters = matters || alike > 0 || shared > 1 && 100*shared >= sizes[i]
	}
	switch text := atLeast + strings.Join(counts, " and ") + " also occur in the training set" + form; {
	case counts == nil:
		return nil
	case matters:
		return []dataset.Note{{Warning: true, Text: text + ", so their metrics may be too optimistic (remove duplicates from the data)"}}
	default:
		return []dataset.Note{{Topic: diag.Detail, Text: text}}
	}
}

// relatives reports for each sample of some splits whether its record is related to a training record. The result is
// nil for a split that is nil, or whose kind of data has no related records.
func relatives(ctx context.Context, train dataset.Dataset, splits [2]dataset.Dataset) (related [2][]bool, err error) {
	var trained record.List
	for i, d := range splits {
		if d == nil {
			continue
		}
		own, err := dataset.KeysOf(ctx, d)
		if err != nil || own.Kin.Forms == nil {
			return related, err
		}
		if trained.Keys == nil {
			if trained, err = dataset.KeysOf(ctx, train); err != nil {
				return related, err
			}
		}
		related[i] = own.Kin.RelatedTo(record.TracesOf(trained, train.Len()), trained.Keys)
	}
	return related, nil
}

// eachHash passes the hashes of the first samples of d to use, and returns their number. d may be nil.
func eachHash(
	ctx context.Context, d dataset.Dataset, values int64, samples int, use func(sample int, hash sampleHash),
) (int, error) {
	if d == nil {
		return 0, nil
	}
	nx := d.Info().InputLen()
	xy := make([]float32, nx+d.Info().Target)
	n := int(min(int64(min(samples, d.Len())), values/int64(len(xy)+readCost)))
	for i := range n {
		if _, err := dataset.ReadContext(ctx, d, i, xy[:nx], xy[nx:]); err != nil {
			return 0, fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(d.Info().Name), i, err)
		}
		use(i, sampleHash{hash(xy[:nx]), hash(xy[nx:])})
	}
	return n, nil
}

// seed differs between processes, which affects results only through collisions of 64-bit hashes.
var seed = maphash.MakeSeed()

func hash(v []float32) uint64 { return maphash.Bytes(seed, tensors.Bytes(v)) }
