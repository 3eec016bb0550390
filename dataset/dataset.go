// Package dataset loads training data: built-in datasets, folders of images or texts, tables, NumPy arrays, text corpora and
// synthetic data. A [Spec] describes the data, [Open] returns it as a [Dataset], and a [Preprocessing] applies the same
// transformation to raw input at inference time. For data in memory, use [FromSlices], [FromMatrix] (gonum) or
// [NewMemory], or implement Dataset.
//
//	cache, Go module, mirrors ─► Get ─► verified files ─┐
//	              local folders, archives and tables ───┴─► decoded once, cached ─┐
//	                        packed data, local, remote or from peers ─────────────┼─► Dataset
//	                                          Synthetic, NewMemory ───────────────┘
//
// A Dataset is immutable. Open reports missing or corrupt files and out-of-range labels, with the file, record and value. A packed
// dataset is read in place and may be larger than memory, so it reports a corrupt block when one of its samples is first read.
// Read is safe for concurrent use, in any order; the datasets of this package neither lock nor allocate for it.
//
// Every sample has an ID that stays the same in any slice or batch. Dropout and augmentation are seeded by IDs, and the sum of the
// IDs verifies that a step used the planned samples.
//
// Nodes can train together only if their datasets have the same fingerprint: a SHA-256 hash of the decoded values, shapes and IDs,
// which does not depend on compression or paths.
//
// # Files
//
// A name with * stands for all files that begin with it.
//
//	dataset.go, spec.go, env.go           Dataset and Open; what to open; where the cache is
//	info.go, labels.go, targets.go        the shapes of samples, and the meaning of their labels
//	memory*, subset.go, prefetch.go       datasets in memory; views of a dataset; reading ahead
//	fingerprint.go, outline.go            the hash of a dataset; how two datasets differ
//	notes.go, fields.go, class_counts.go  what a user is told about the data
//	kind.go, kind_*                       the kinds of data, such as CSV and Chats, with a file for each
//	table.go, folder.go                   the fields that several kinds share
//	catalog.go                            the built-in datasets
//	detect.go, probe*                     guessing the kind of a file or folder
//	records*, record_keys.go              from records to packed samples; the keys that decide the splits
//	table_samples.go, text_samples.go     the samples of tables and of labeled texts
//	in_place*                             tables of Parquet parts that are read where they lie
//	store_*                               packed data: its format, its cache, and its copies on other nodes
//	preprocessing.go, fitted.go           what is fitted to the training set, and stored with a model
//	columns.go, language.go               the preprocessing of tables and of language models
//	rows.go, row_encoder.go, prompts.go   raw input for inference
//	evaluation.go                         labeled data that a model was not trained on
package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// Dataset is an immutable, randomly accessible sequence of samples.
// All methods are safe for concurrent use.
type Dataset interface {
	// Len returns the number of samples, at least 1.
	Len() int
	// Info describes every sample.
	Info() Info
	// Read fills x, of length Info().InputLen(), and y, of length Info().Target, with sample i, and returns the sample's ID. A class
	// ID is stored in y[0] as a float32; for a sequence, y holds one per step. Read panics if i is out of range or a length is wrong.
	// After an error, x and y are undefined.
	Read(i int, x, y []float32) (id uint64, err error)
	// ID returns the ID of sample i from the index, without reading the sample. Callers compare it with the ID that Read returns.
	ID(i int) uint64
	// Fingerprint identifies the decoded content: datasets with equal fingerprints have the same ID, x, y and weight for every i. It
	// is computed once.
	Fingerprint() [sha256.Size]byte
}

// Weighted is a dataset that may have per-sample loss weights.
type Weighted interface {
	Dataset
	// Weights reports whether the samples have weights. Weight may be called only if they do.
	Weights() bool
	// Weight returns the loss weight of sample i, a finite non-negative number. Only a table that is read in place
	// reads the sample for that, and returns NaN if Read would fail to load it.
	Weight(i int) float32
}

// Weights returns d as a [Weighted] if its samples have weights, and nil otherwise.
func Weights(d Dataset) Weighted {
	if w, ok := d.(Weighted); ok && w.Weights() {
		return w
	}
	return nil
}

// ReadContext is like d.Read, but ctx cancels the download of a remote sample.
func ReadContext(ctx context.Context, d Dataset, i int, x, y []float32) (id uint64, err error) {
	if d, ok := d.(contextReader); ok {
		return d.readContext(ctx, i, x, y)
	}
	return d.Read(i, x, y)
}

// contextReader is a dataset whose samples may be remote.
type contextReader interface {
	readContext(ctx context.Context, i int, x, y []float32) (id uint64, err error)
}

// checkRead panics if the arguments of a Read of sample i of n are invalid.
func checkRead(info Info, width, n, i int, x, y []float32) {
	if i < 0 || i >= n {
		panic(fmt.Sprintf("dataset: sample %d of %d", i, n))
	}
	if len(x) != width || len(y) != info.Target {
		panic(fmt.Sprintf("dataset: Read into x[%d], y[%d], want x[%d], y[%d]", len(x), len(y), width, info.Target))
	}
}

// Close closes the files of the given datasets, if they have any. It ignores nil datasets.
func Close(all ...Dataset) (err error) {
	for _, d := range all {
		if p := packedBelow(d); p != nil {
			err = errors.Join(err, p.Close())
		} else if t := inPlaceBelow(d); t != nil {
			err = errors.Join(err, t.release())
		} else if a, ok := wholeOf(d).(*arraySamples); ok {
			err = errors.Join(err, a.close())
		}
	}
	return err
}

// Slice returns a view of samples [lo, hi) of d. It copies no samples and keeps their IDs. Slices that cover the same range of one
// dataset have the same fingerprint, however they are nested. Slice panics if the range is empty or out of bounds.
func Slice(d Dataset, lo, hi int) Dataset {
	if lo < 0 || hi > d.Len() || lo >= hi {
		panic(fmt.Sprintf("dataset: slice [%d:%d) of %d samples", lo, hi, d.Len()))
	}
	if lo == 0 && hi == d.Len() {
		return d
	}
	if s, ok := d.(*slice); ok {
		return Slice(s.base, s.lo+lo, s.lo+hi)
	}
	return &slice{view{d, lo, hi}}
}

// view holds what the datasets that present samples [lo, hi) of another have in common.
type view struct {
	base   Dataset
	lo, hi int
}

func (v *view) viewed() *view        { return v }
func (v *view) Len() int             { return v.hi - v.lo }
func (v *view) ID(i int) uint64      { return v.base.ID(v.lo + i) }
func (v *view) Weights() bool        { return Weights(v.base) != nil }
func (v *view) Weight(i int) float32 { return v.base.(Weighted).Weight(v.lo + i) }

// slice is a view that changes no sample. Its base is not itself a slice.
type slice struct{ view }

func (s *slice) Info() Info { return s.base.Info() }

func (s *slice) Read(i int, x, y []float32) (uint64, error) {
	return s.readContext(context.Background(), i, x, y)
}

func (s *slice) readContext(ctx context.Context, i int, x, y []float32) (uint64, error) {
	return ReadContext(ctx, s.base, s.index(i), x, y)
}

// index returns the index in the base of sample i.
func (s *slice) index(i int) int {
	if i < 0 || i >= s.Len() {
		panic(fmt.Sprintf("dataset: sample %d of %d", i, s.Len()))
	}
	return s.lo + i
}

// Fingerprint is derived from the base's, so that slicing never reads samples.
func (s *slice) Fingerprint() [sha256.Size]byte {
	base := s.base.Fingerprint()
	b := append([]byte("dlnode slice 1\n"), base[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(s.lo))
	b = binary.LittleEndian.AppendUint64(b, uint64(s.hi))
	return sha256.Sum256(b)
}
