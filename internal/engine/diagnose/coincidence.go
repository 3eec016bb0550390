package diagnose

import (
	"context"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
)

// Coincide reports whether those samples of d that have the keys of training records are other records nevertheless.
// A key covers only the inputs, so new rows with a few coarse features have the keys of old ones.
//
// The training set shows how often chance gives a record the inputs of another, and how often their labels then differ.
// Copies match more often than that, or differ less often. Data that has every training sample may be a grown table.
func Coincide(ctx context.Context, train, d dataset.Dataset) (bool, error) {
	var within, across matches
	byKey, byInput := map[record.Key]uint64{}, map[uint64]uint64{} // of labels
	absent := map[sampleHash]int{}                                 // counts the training samples that d lacks
	err := eachRecord(ctx, train, func(key record.Key, h sampleHash) {
		label, found := byInput[h.input]
		within.add(found, label != h.label)
		byKey[key], byInput[h.input] = h.label, h.label
		absent[h]++
	})
	if err != nil || within.different == 0 {
		return false, err
	}
	err = eachRecord(ctx, d, func(key record.Key, h sampleHash) {
		label, found := byKey[key]
		across.add(found, label != h.label)
		if absent[h]--; absent[h] <= 0 {
			delete(absent, h)
		}
	})
	const (
		mostMatches       = 4   // 2 is expected, since a training record was compared with half the others on average
		fewestDifferences = 0.5 // 1 is expected
	)
	isRareEnough := across.found/across.records <= mostMatches*within.found/within.records
	differs := across.found > 0 && across.different/across.found >= fewestDifferences*within.different/within.found
	return isRareEnough && differs && len(absent) > 0, err
}

// matches counts records, those for which an equal one was found, and those of them whose label differs from its.
type matches struct{ records, found, different float64 }

func (m *matches) add(found, different bool) {
	m.records++
	if found {
		m.found++
	}
	if found && different {
		m.different++
	}
}

// eachRecord calls use for the first samples of d.
func eachRecord(ctx context.Context, d dataset.Dataset, use func(record.Key, sampleHash)) error {
	list, err := dataset.KeysOf(ctx, d)
	if err == nil {
		_, err = eachHash(ctx, d, Quick, maxHeld, func(i int, h sampleHash) { use(list.Keys[i], h) })
	}
	return err
}
