package dataset

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// setWriter writes a packed dataset into a temporary directory.
type setWriter struct {
	*diag.Log      // points to set.Notes
	dir            string
	doing          string // as in Progress
	env            Env
	manifest       manifest
	parts          []*part
	validationFrom uint64                 // training samples from this ID onward are the validation set; 0 for none
	together       func(a, b uint64) bool // reports whether a split must not divide the samples with two IDs; may be nil
	numerics       int                    // numerics version whose reading rules apply
	fitted         *Preprocessing         // as in Env; nil if everything is fitted to the data
	inputs         []record.Key           // digests of the samples that were written for shuffled, by ID
	budget         imagefile.Budget
	progress       func(done, total int)
}

// part starts the training set on the first call, and the test set on the second.
func (w *setWriter) part(meta packMeta) (*part, error) {
	dir := filepath.Join(w.dir, partNames[len(w.parts)])
	p, err := createPart(dir, meta)
	if err != nil {
		return nil, err
	}
	w.parts = append(w.parts, p)
	return p, nil
}

// least returns the number of samples in the smallest split.
func (w *setWriter) least() int {
	n := math.MaxInt
	for _, p := range w.parts {
		n = min(n, p.n)
	}
	return n
}

// finish reads the written samples to compute the fingerprints, and writes the manifest.
func (w *setWriter) finish() error {
	for i, p := range w.parts {
		sum, err := p.finish()
		if err != nil {
			return err
		}
		at := filepath.Join(w.dir, partNames[i])
		d, err := openPart(at, manifestPart{Index: sum})
		if err != nil {
			return err
		}
		if i == 0 && w.validationFrom > 0 {
			for w.manifest.Validation < d.Len() && record.IDOf(d.ID(d.Len()-1-w.manifest.Validation)) >= w.validationFrom {
				w.manifest.Validation++
			}
		}
		for k := 1; i == 0 && w.together != nil && k < d.Len(); k++ {
			if w.together(d.ID(k-1), d.ID(k)) {
				w.manifest.Groups.Join(k)
			}
		}
		d.r.Trust() // whoever opens the result verifies the blocks
		print, err := d.fingerprint()
		if err = errors.Join(err, d.Close()); err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		w.manifest.add(i, manifestPart{sum, print, p.counts})
	}
	return files.WriteIndentedJSON(filepath.Join(w.dir, manifestName), w.manifest, " ")
}

// shuffled writes a split whose samples can only be read sequentially: it packs them once in source order, and again shuffled with
// the seed key. Key 0 keeps the order.
func (w *setWriter) shuffled(ctx context.Context, meta packMeta, key uint64, fill func(*part) error) error {
	final, err := w.part(meta)
	if err != nil {
		return err
	}
	if key == 0 {
		return fill(final)
	}
	dir := filepath.Join(w.dir, "unshuffled")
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
	order := split.Permutation(key, 0, first.n)
	if !numerics.SplitByPosition.In(w.numerics) {
		keys := slices.Clone(w.inputs)
		record.Number(keys)
		record.Shuffle(key, order, func(i int) record.Key { return keys[i] })
	}
	rec := make([]byte, r.RecordLen())
	for _, i := range order {
		payload, e := r.Read(i, rec)
		if err = errors.Join(e, ctx.Err()); err != nil {
			break
		}
		if err = final.add(r.ID(i), payload); err != nil {
			break
		}
	}
	return errors.Join(err, r.Close(), files.RemoveAll(dir))
}

// writeSet writes a packed dataset to dir atomically. If dir exists, it is kept, and the error is fs.ErrExist.
func writeSet(spec Spec, dir string, perm fs.FileMode, doing string, env Env, fill func(*setWriter) error) (err error) {
	m, err := newManifest(spec)
	if err != nil {
		return err
	}
	dir = filepath.Clean(dir) // or filepath.Dir("packed/") would be "packed"
	above := filepath.Dir(dir)
	if err := os.MkdirAll(above, 0o777); err != nil {
		return err
	}
	tmp, release, err := files.Temp(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := os.Mkdir(tmp, perm); err != nil {
		return err
	}
	w := &setWriter{dir: tmp, doing: doing, env: env, manifest: *m}
	w.Log = &w.manifest.Notes
	w.progress = func(done, total int) {
		env.report(Progress{Doing: doing, File: spec.Kind(), Done: int64(done), Total: int64(total)})
	}
	err = fill(w)
	if err == nil {
		err = w.finish()
	}
	for _, p := range w.parts {
		err = errors.Join(err, p.w.Close())
	}
	if err != nil {
		return err
	}
	if err := files.Publish(tmp, dir); err != nil {
		return err
	}
	return files.SyncDir(above)
}

// part writes one split of a dataset as a pack.
type part struct {
	packMeta
	w      *pack.Writer
	size   int    // bytes per record, without the ID; the maximum if they vary
	n      int    // records added
	counts []int  // records per class; empty without class IDs
	record []byte // the last record of addBytes or addFloats, reused
}

// count counts a record and its class.
func (p *part) count(record []byte) {
	p.n++
	if len(p.counts) == 0 {
		return
	}
	if class := math.Float32frombits(binary.LittleEndian.Uint32(record)); isClass(class, len(p.counts)) {
		p.counts[int(class)]++
	}
}

// add appends a record.
func (p *part) add(id uint64, record []byte) error {
	p.count(record)
	return p.w.Add(id, record)
}

// encode returns the record of a sample. It is safe for concurrent use.
func (p *part) encode(x, y []float32) ([]byte, error) {
	if p.Encoding == inChats {
		return chatRecord(x, y), p.Info.checkTarget(y)
	}
	record := make([]byte, p.size)
	return record, p.Put(record, x, y)
}

// addBytes appends a sample whose x is already in the encoding inBytes.
func (p *part) addBytes(id uint64, x []byte, y ...float32) error {
	if err := p.Info.checkTarget(y); err != nil {
		return err
	}
	p.record = append(appendFloats(p.record[:0], y...), x...)
	return p.add(id, p.record)
}

// addFloats appends a sample.
func (p *part) addFloats(id uint64, x, y []float32) error {
	p.record = slices.Grow(p.record[:0], p.size)[:p.size]
	if err := p.Put(p.record, x, y); err != nil {
		return err
	}
	return p.add(id, p.record)
}

// RecordSize, TakesCompact, AddRecords and Weigh complete the interface [tabular.Sink].
func (p *part) RecordSize() int { return p.size }

func (p *part) TakesCompact() bool { return p.Compact }

func (p *part) AddRecords(ids []uint64, records []byte) error {
	for i := range ids {
		p.count(records[i*p.size:])
	}
	return p.w.AddAll(ids, records)
}

func (p *part) Weigh(weights []float32) { p.w.Weigh(weights) }

// finish completes the pack and returns the digest of its index.
func (p *part) finish() (pack.Sum, error) {
	meta, err := json.Marshal(p.packMeta)
	if err != nil {
		return pack.Sum{}, err
	}
	return p.w.Finish(meta)
}

// createPart starts a pack in dir, which it creates if necessary.
func createPart(dir string, meta packMeta) (*part, error) {
	n, err := meta.payload()
	if err = cmp.Or(err, os.MkdirAll(dir, 0o777)); err != nil {
		return nil, err
	}
	w, err := pack.Create(dir, pack.Layout{Payload: n, Varying: meta.Encoding == inChats})
	if err != nil {
		return nil, err
	}
	p := &part{packMeta: meta, w: w, size: n}
	if meta.Info.Target == 1 && !meta.Info.Sequence {
		p.counts = make([]int, meta.Info.Classes)
	}
	return p, nil
}
