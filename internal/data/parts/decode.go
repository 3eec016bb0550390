package parts

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A record holds y, the compact form of x and any weight as little-endian float32, and then their CRC-32C. The checksum
// also covers the ID of the sample and the digest of its row group.

// The record of a skipped row begins with a mark, which is a NaN.
const (
	invalidMark    = 0x7fc00000
	unselectedMark = 0x7fc00001 // where leaves the row out
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func markOf(rec []byte) uint32  { return binary.LittleEndian.Uint32(rec) }
func isSkipped(rec []byte) bool { return markOf(rec) == invalidMark || markOf(rec) == unselectedMark }

func weightOf(rec []byte) float32 {
	return math.Float32frombits(binary.LittleEndian.Uint32(rec[len(rec)-8:]))
}

func checksum(rec []byte, id int, digest record.Key) uint32 {
	return crc32.Update(uint32(id)^uint32(digest)^uint32(digest>>32), castagnoli, rec[:len(rec)-4])
}

// verify checks the records of a stretch.
func (s *Set) verify(at stretch, records []byte, digest record.Key) error {
	id := s.groups[at.group].first + at.position
	for ; len(records) > 0; records, id = records[s.recordSize:], id+1 {
		if rec := records[:s.recordSize]; checksum(rec, id, digest) != binary.LittleEndian.Uint32(rec[len(rec)-4:]) {
			return fmt.Errorf("the records of %v do not have their checksums", &s.groups[at.group])
		}
	}
	return nil
}

// A workspace is the memory for loading one row group.
type workspace struct{ download, records []byte }

// reserve makes room for records of some size.
func (w *workspace) reserve(size int) error {
	const reviewRoom = 16 << 10 // so that appending a review seldom copies the records
	if cap(w.records) < size {
		if err := buffer.Check(int64(size)); err != nil {
			return fmt.Errorf("%w (write the table with smaller row groups)", err)
		}
		w.records = pages.Make[byte](size + reviewRoom) // they are written in random order
	}
	w.records = w.records[:size]
	return nil
}

// A decoder fills the records of some groups that share a row group. Its rows count from the first that is placed.
type decoder struct {
	*Set
	placement
	group      *group     // the first
	digest     record.Key // of the bytes
	records    []byte
	line       int // of the first row
	written    []bool
	sealsLater bool // the digests depend on the records

	warnings tabular.Warnings
	drift    *tabular.Drift // see review
	skipped  map[int]bool   // by row
	cause    error          // of the first skipped row
}

// decodedGroup holds the records of a group.
type decodedGroup struct {
	records []byte
	digest  record.Key
}

// decode returns the records of some groups of one row group, which follow each other in w.records. The rows in the
// review count from the start of the row group.
func (s *Set) decode(
	ctx context.Context, groups []group, from *download, w *workspace,
) ([]decodedGroup, review, error) {
	g := &groups[0]
	d := &decoder{Set: s, placement: from.place(groups), group: g, digest: from.digest(), warnings: tabular.Warnings{}}
	if err := w.reserve(d.rows * s.recordSize); err != nil {
		return nil, review{}, fmt.Errorf("%v: %w", g, err)
	}
	d.records, d.line, d.sealsLater = w.records, g.line()+d.first, s.Binding.History != nil
	d.written, d.skipped = make([]bool, len(d.places)), map[int]bool{}
	if s.evaluates() {
		d.drift = &tabular.Drift{}
	}
	if err := d.fill(ctx, from); err != nil {
		return nil, review{}, err
	}
	found := review{Tallies: d.warnings.List(), Drift: d.drift, Rows: d.rows}
	if d.sealsLater {
		return d.sealAll(groups), found, nil
	}
	return []decodedGroup{{d.records, d.digest}}, found, nil
}

// fill writes all records.
func (d *decoder) fill(ctx context.Context, from *download) error {
	var invalid error
	err := d.placement.read(ctx, d.group, from, 0, false, func(t *reader.Table) error {
		invalid = d.add(ctx, t)
		return invalid
	})
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case invalid != nil:
		return PartError{Err: invalid}
	case err != nil:
		return d.table.corrupt(d.group.part, fmt.Errorf("row group %d: %w", d.group.number+1, err))
	}
	if err := d.markSkipped(); err != nil {
		return PartError{Err: err}
	}
	return nil
}

// sealAll gives each group the digest of a piece, and completes its records.
func (d *decoder) sealAll(groups []group) (all []decodedGroup) {
	rest := d.records
	for _, g := range groups {
		records := rest[:g.rows*d.recordSize]
		var sum record.Key
		for rec := range slices.Chunk(records, d.recordSize) {
			sum += record.OfBytes(rec[:len(rec)-4])
		}
		digest, id := pieceDigest(sum, d.digest), g.first
		for rec := range slices.Chunk(records, d.recordSize) {
			binary.LittleEndian.PutUint32(rec[len(rec)-4:], checksum(rec, id, digest))
			id++
		}
		all, rest = append(all, decodedGroup{records, digest}), rest[len(records):]
	}
	return all
}

// add encodes some rows.
func (d *decoder) add(ctx context.Context, t *reader.Table) error {
	defer d.work.Add(1)
	broken, _ := t.Broken()
	for _, b := range broken {
		if err := d.skip(b.Line, b.Err); err != nil {
			return err
		}
	}
	if t.Len() == 0 {
		return nil
	}
	rowOf := func(i int) int { return t.Line(i) - d.line }
	rows := source.Join([]source.Named{{Table: t, Path: d.table.pathOf(d.group.part), Name: d.group.part.Name}})
	if err := d.restrict(ctx, rows, rowOf); err != nil || len(rows.Train) == 0 {
		return err
	}
	options := d.coding.Options
	options.Given.Targets = d.coding.Targets()
	coder, err := tabular.GivenCoder(ctx, rows, options)
	if err != nil {
		return err
	}
	return coder.Encode(ctx, rows.Train, tabular.Output{
		Compact: true,
		Drift:   d.drift,
		Ahead:   func(i int) []byte { return d.recordOf(rowOf(i)) },
		Sample: func(i int, s *tabular.Sample) error {
			row := rowOf(i)
			rec := floats.AppendFloat32s(floats.AppendFloat32s(d.recordOf(row)[:0], s.Y), s.X)
			if d.HasWeights() {
				binary.LittleEndian.AppendUint32(rec, math.Float32bits(s.Weight))
			}
			d.seal(row)
			d.warnings.Add(d.first+row, s.Warnings)
			return nil
		},
		Invalid: func(i int, err error) error { return d.skip(t.Line(i), err) },
	})
}

// restrict removes the rows that where does not select, and writes their records.
func (d *decoder) restrict(ctx context.Context, rows *source.Records, rowOf func(i int) int) error {
	if d.filter == nil {
		return nil
	}
	all := len(rows.Train)
	const lenient = true // the conditions were checked when the table was opened
	if err := rows.Restrict(ctx, d.filter, lenient); err != nil {
		return err
	}
	selected := rows.Train
	for i := range all {
		if len(selected) > 0 && selected[0] == i {
			selected = selected[1:]
		} else {
			d.mark(rowOf(i), unselectedMark)
		}
	}
	return nil
}

func (d *decoder) recordOf(row int) []byte {
	return d.records[d.places[row]*d.recordSize:][:d.recordSize]
}

// mark writes the record of a skipped row.
func (d *decoder) mark(row int, mark uint32) {
	rec := d.recordOf(row)
	clear(rec)
	binary.LittleEndian.PutUint32(rec, mark)
	d.seal(row)
}

// seal completes the record of a row.
func (d *decoder) seal(row int) {
	if !d.sealsLater {
		rec := d.recordOf(row)
		binary.LittleEndian.PutUint32(rec[len(rec)-4:], checksum(rec, d.group.first+d.places[row], d.digest))
	}
	d.written[row] = true
}

// skip counts an invalid row, or returns an error if the job does not skip it.
func (d *decoder) skip(line int, cause error) error {
	isMissing := errors.Is(cause, column.ErrMissing)
	cause = fmt.Errorf("%s:%d: %w", d.table.pathOf(d.group.part), line, cause)
	if !d.coding.Skip && !(isMissing && d.coding.Options.Missing == "drop") {
		const text = "%w (to skip invalid rows, set on_broken: skip; --from RUN keeps what a run has learned so far)"
		return fmt.Errorf(text, cause)
	}
	d.skipped[line-d.line] = true
	if d.cause == nil {
		d.cause = cause
	}
	return nil
}

// markSkipped writes the records of the rows that gave no sample.
func (d *decoder) markSkipped() error {
	for row, place := range d.places {
		if place < 0 || d.written[row] {
			continue
		}
		if !d.skipped[row] { // the reader has left it out
			if err := d.skip(d.line+row, fmt.Errorf("%w in all columns that the job uses", column.ErrMissing)); err != nil {
				return err
			}
		}
		d.mark(row, invalidMark)
	}
	// Each warning is for at least twice as many rows as the last, so that a table with many row groups gets few.
	n := int64(len(d.skipped))
	total := d.skippedRows.Add(n)
	if before := total - n; n > 0 && math.Ilogb(float64(total)) > math.Ilogb(float64(before)) {
		d.log.Warn(fmt.Sprintf("invalid rows that this node has skipped so far: %d, such as %v", total, d.cause))
	}
	return nil
}

// usedColumns returns the columns of the table that the samples are made from.
func (s *Set) usedColumns() []string {
	used := tabular.Columns(s.Binding.Columns, s.coding.Options)
	isUnused := func(name string) bool { return !used[name] && !s.filter.Reads(name) }
	return slices.DeleteFunc(slices.Clone(s.Binding.Columns), isUnused)
}
