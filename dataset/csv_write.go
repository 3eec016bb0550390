package dataset

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// recordsInMemory is about how many bytes of encoded samples are in memory together, if that is not more than a share of what
// the process may use.
const (
	recordsInMemory = 512 << 20
	recordsShare    = 4 // a quarter
)

// rowEncoder converts rows to the records of a part. Fields are read several times as fast in the order of the file as in
// that of the samples, so rows are encoded in the former, each to its place among the samples.
type rowEncoder struct {
	*csvReader
	part   *part
	coder  *columnCoder
	atOnce int // rows that one goroutine encodes at a time
	done   func(rows int)

	unknown unknownNames
}

// unknownNames counts, for each column, the fields with a name that no training row has.
type unknownNames map[int]*column.Tally

func (u unknownNames) add(n unknownName) {
	t := u[n.column]
	if t == nil {
		t = &column.Tally{Row: n.row}
		u[n.column] = t
	}
	if t.N++; n.row <= t.Row {
		t.Row, t.Field = n.row, n.field
	}
}

func (u unknownNames) warn(w *setWriter, g *grid, columns []Column) {
	for k, c := range columns {
		if t := u[k]; t != nil {
			w.warn("column %s: names that no training row has (%d, such as %s) count as none of the names", c.Name, t.N, g.example(*t))
		}
	}
}

// write encodes the rows of both parts.
func (r *csvReader) write(ctx context.Context, cols *Columns) error {
	info := Info{Name: "csv", Preprocess: &Preprocess{Table: cols}}
	info.Input, info.Inputs = cols.inputs()
	r.target.describe(&info)
	encoding, atOnce := inFloats, rowsAtOnce
	if len(cols.Pictures) > 0 {
		atOnce = rowsWithPictures
		if cols.Pictures[0].Steps.Levels == 0 {
			encoding = inParts
		}
	}
	places := make([]int, len(cols.Columns))
	for k, c := range cols.Columns {
		places[k] = slices.Index(r.header, c.Name)
	}
	memory := cmp.Or(r.env.together, int(min(recordsInMemory, memlimit.Bytes()/recordsShare)))
	done := 0
	e := &rowEncoder{csvReader: r, coder: newColumnCoder(cols.Columns, places), unknown: unknownNames{}, atOnce: atOnce, done: func(rows int) {
		done += rows
		r.w.progress(done, len(r.train)+len(r.test))
	}}
	for _, rows := range [][]int{r.train, r.test} {
		if len(rows) == 0 {
			continue
		}
		var err error
		if e.part, err = r.w.part(packMeta{encoding, info}); err != nil {
			return err
		}
		together := max(1, memory/e.part.size)
		if slices.IsSorted(rows) { // any number will do
			together = min(together, 64*rowsAtOnce)
		}
		for some := range slices.Chunk(rows, together) {
			if err := e.write(ctx, some); err != nil {
				return err
			}
		}
	}
	e.unknown.warn(r.w, r.grid, cols.Columns)
	return r.settle(r.w.least())
}

// write appends the samples of rows to the part.
func (e *rowEncoder) write(ctx context.Context, rows []int) error {
	first, last := slices.Min(rows), slices.Max(rows)
	place := make([]int32, last-first+1) // of each row among the samples, from 1 on; 0 for the rows of others
	for i, row := range rows {
		place[row-first] = int32(i + 1)
	}
	some := &records{make([]uint64, len(rows)), make([]byte, len(rows)*e.part.size)}
	var broken []int32 // places without a sample
	err := inOrder(ctx, (len(place)+e.atOnce-1)/e.atOnce, func(k int) (*oddRows, error) {
		begin := k * e.atOnce
		return e.encode(ctx, first+begin, place[begin:min(len(place), begin+e.atOnce)], some)
	}, func(_ int, odd *oddRows) error {
		for _, u := range odd.unknown {
			e.unknown.add(u)
		}
		for _, b := range odd.broken {
			e.reject(b.row, b.err)
			broken = append(broken, place[b.row-first]-1)
		}
		e.done(odd.rows)
		return nil
	})
	if err != nil {
		return err
	}
	some.remove(broken)
	return e.part.addRecords(some.ids, some.payloads)
}

// records are encoded samples.
type records struct {
	ids      []uint64
	payloads []byte // one after the other
}

// remove removes the records at some places.
func (r *records) remove(places []int32) {
	if len(places) == 0 {
		return
	}
	slices.Sort(places)
	size := len(r.payloads) / len(r.ids)
	left := int(places[0])
	for k, at := range places {
		from, to := int(at)+1, len(r.ids)
		if k+1 < len(places) {
			to = int(places[k+1])
		}
		copy(r.ids[left:], r.ids[from:to])
		copy(r.payloads[left*size:], r.payloads[from*size:to*size])
		left += to - from
	}
	r.ids, r.payloads = r.ids[:left], r.payloads[:left*size]
}

// oddRows is what has to be said about some rows.
type oddRows struct {
	rows    int // encoded ones
	broken  []rejected
	unknown []unknownName
}

// unknownName is a name that no training row has.
type unknownName struct {
	column, row int
	field       string
}

// encode encodes rows from first on to their places in some.
func (e *rowEncoder) encode(ctx context.Context, first int, place []int32, some *records) (*oddRows, error) {
	odd, info, size := &oddRows{}, &e.part.Info, e.part.size
	x, y := make([]float32, info.InputLen()-info.Preprocess.Table.picturesLen()), make([]float32, info.Target)
	row := 0
	unknown := func(k int, field []byte) { odd.unknown = append(odd.unknown, unknownName{k, row, string(field)}) }
	var fields [][]byte
	for i, at := range place {
		if at == 0 {
			continue
		}
		row = first + i
		var err error
		if fields, err = e.fields(row, fields); err != nil {
			return nil, err
		}
		if err = e.coder.encode(fields, x, unknown); err == nil {
			err = e.target.encode(fields, y)
		}
		payload := some.payloads[int(at-1)*size : int(at)*size]
		if err == nil && len(e.Pictures) > 0 {
			_, err = e.pictures.put(ctx, e.directoryOf(e.env, e.grid, row), fields, payload[4*len(y):])
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if err != nil {
			odd.broken = append(odd.broken, rejected{row, err})
		} else {
			some.ids[at-1] = e.id(row)
			if err := e.part.putFloats(payload, x, y); err != nil {
				return nil, err
			}
		}
		odd.rows++
	}
	return odd, nil
}
