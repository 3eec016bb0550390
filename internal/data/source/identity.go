package source

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Order says how [Records.Arrange] splits records. The zero value keeps them as the source has split them.
type Order struct {
	Seed    uint64 // of the shuffle
	CutTest bool   // the test set is a fraction of the training files
	Grouped bool   // related records stay on one side of each cut
}

// An Inputs function appends what the model reads of a record to dst. It is called concurrently.
type Inputs func(dst []byte, row int, fields [][]byte) []byte

// Identify sets Scheme, Keys, Kin and Repeats. A record that can't be read gets some key, and is reported when it is encoded.
func (r *Records) Identify(ctx context.Context, scheme record.Scheme, rule record.MatchRule, inputs Inputs) error {
	const rowsPerTask = 512
	return r.identify(ctx, scheme, rule, rowsPerTask, func(rows []int, use func(row int, content []byte)) error {
		var fields [][]byte
		var content []byte
		for _, row := range rows {
			var broken error
			if fields, broken = r.rawFields(row, fields); broken == nil { // Clean depends on the job
				content = inputs(content[:0], row, fields)
				use(row, content)
			}
		}
		return ctx.Err()
	})
}

// An inputReader calls use with what the model reads of each row. It is called concurrently.
type inputReader func(rows []int, use func(row int, content []byte)) error

func (r *Records) identify(
	ctx context.Context, scheme record.Scheme, rule record.MatchRule, rowsPerTask int, read inputReader,
) error {
	rows := split.Permutation(0, 0, r.Len())
	var ids uint64
	for _, row := range rows {
		ids = max(ids, r.ID(row)+1)
	}
	r.Scheme, r.Keys, r.Kin = scheme, make([]record.Key, ids), record.Kin{}
	if rule != record.Unrelated {
		r.Kin.Forms = make([]record.Key, ids)
	}
	if r.Evaluated != nil {
		rows = InFileOrder(r.Evaluated)
	} else if r.omitted != nil {
		rows = slices.DeleteFunc(rows, r.isOmitted)
	}
	err := parallel.Chunks(ctx, rows, rowsPerTask, func(rows []int) (starts []record.Start, err error) {
		err = read(rows, func(row int, content []byte) {
			id := r.ID(row)
			r.Keys[id] = record.OfBytes(content)
			if rule == record.Unrelated {
				return
			}
			var forms []record.Key
			r.Kin.Forms[id], forms = rule.NormalizedKey(content)
			for _, form := range forms {
				starts = append(starts, record.Start{Record: int(id), Form: form})
			}
		})
		return starts, err
	}, func(starts []record.Start) error {
		r.Kin.Starts = append(r.Kin.Starts, starts...)
		return nil
	})
	slices.SortStableFunc(r.Kin.Starts, func(a, b record.Start) int { return a.Record - b.Record }) // a split column reorders the IDs
	r.Repeats = record.Number(r.Keys)
	return err
}

// IdentifyBy is Identify for the named columns of a table, in any order. It ignores those that the table lacks.
func (r *Records) IdentifyBy(ctx context.Context, columns []string, rule record.MatchRule) error {
	var places []int
	header, folded := match.NewHeader(r.Header), make([]string, len(r.Header))
	for _, name := range columns {
		if at := header.Find(name); at >= 0 {
			places, folded[at] = append(places, at), column.Fold(r.Header[at])
		}
	}
	slices.SortFunc(places, func(a, b int) int { return cmp.Or(cmp.Compare(folded[a], folded[b]), a-b) })
	places = slices.Compact(places)
	if slices.Equal(places, r.inputs) && r.Keys != nil {
		return nil
	}
	r.inputs = places
	var names []string
	for _, at := range places {
		names = append(names, folded[at])
	}
	scheme := record.Scheme("table: " + strings.Join(names, ", "))
	if len(places) == 1 { // it may be named differently in another file, or come from a folder
		scheme = record.Text
	}
	rowsPerTask := RowsPerTask(len(places))
	if rule != record.Unrelated { // texts take longer, and rarely repeat
		rowsPerTask = 1 << 10
	}
	err := r.identify(ctx, scheme, rule, rowsPerTask, r.fieldReader(ctx, places))
	if err != nil || r.Dereference == nil {
		return err
	}
	byContent := *r // keep the keys of the fields, since the ledgers of earlier runs hold these keys
	err = byContent.Identify(ctx, scheme, rule, func(dst []byte, row int, fields [][]byte) []byte {
		for _, at := range places {
			dst = record.AppendField(dst, r.Dereference(row, at, fields[at]))
		}
		return dst
	})
	r.Kin = byContent.Kin
	return err
}

// fieldReader returns the reader of inputs that consist of [record.AppendField] for each of some columns.
func (r *Records) fieldReader(ctx context.Context, columns []int) inputReader {
	raw := *r
	raw.Clean = nil // it depends on the job
	appenders := make([]func(dst, field []byte) []byte, len(columns))
	for k, at := range columns {
		switch {
		case r.Instants[at]:
			appenders[k] = record.AppendInstant
		case r.ListColumns[at]:
			appenders[k] = appendIDList
		default:
			appenders[k] = record.AppendField
		}
	}
	return func(rows []int, use func(row int, content []byte)) error {
		var content []byte
		inputs := batchInputs{texts: make([]columnar.Mapped, len(columns)), appenders: appenders}
		return raw.EachBatch(ctx, rows, columns, func(b *Batch) error {
			inputs.start(b)
			for i, row := range b.Rows {
				content = inputs.appendRow(content[:0], i)
				use(row, content)
			}
			return nil
		})
	}
}

// appendIDList is like [record.AppendField] for a list of IDs. All notations of a list are the same, and an empty list
// is a missing one.
func appendIDList(dst, field []byte) []byte {
	ids, isList := nested.AppendIDs(nil, field)
	if !isList {
		return record.AppendField(dst, field)
	}
	for _, id := range ids {
		dst = record.AppendText(dst, column.CanonicalID(id))
	}
	return record.AppendField(dst, nil)
}

// batchInputs applies [record.AppendField] to the rows of a batch.
type batchInputs struct {
	columns []columnar.Column
	numeric []int             // the indices of the columns that hold numbers
	texts   []columnar.Mapped // by column; filled for the others

	appenders []func(dst, field []byte) []byte // by column
}

func (in *batchInputs) start(b *Batch) {
	in.columns, in.numeric = b.Columns, in.numeric[:0]
	for k := range b.Columns {
		if c := &b.Columns[k]; c.Numbers != nil {
			in.numeric = append(in.numeric, k)
		} else {
			in.texts[k].Fill(c, in.appenders[k])
		}
	}
}

func (in *batchInputs) appendRow(dst []byte, i int) []byte {
	next := 0
	for _, k := range in.numeric {
		if next < k {
			dst = columnar.AppendRow(dst, in.texts[next:k], i)
		}
		c := &in.columns[k]
		dst, next = record.AppendNumber(dst, c.Numbers[c.Index[i]]), k+1
	}
	return columnar.AppendRow(dst, in.texts[next:], i)
}

// Arrange shuffles the rows of the training files by their keys, and cuts off the test set again. The splits keep their sizes, unless that
// would divide a group.
func (r *Records) Arrange() {
	if r.Order.Seed == 0 {
		return
	}
	rows := slices.Clone(r.Rows("train"))
	cut, held := len(rows), r.Train[len(rows):]
	if r.Order.CutTest {
		rows = append(rows, r.Test...)
	}
	rows = InFileOrder(rows) // in which their keys are read faster
	r.Divided = r.Unite(rows, func(row int) record.Key { return r.Kin.Forms[r.ID(row)] })
	record.Shuffle(r.Order.Seed, rows, func(row int) record.Key {
		id := r.ID(row)
		return cmp.Or(r.Group(id), r.Keys[id])
	})
	if r.Order.CutTest {
		var groups split.Groups
		for i := 1; i < len(rows) && r.groups != nil; i++ {
			if r.Together(r.ID(rows[i-1]), r.ID(rows[i])) {
				groups.Join(i)
			}
		}
		cut = groups.Cut(cut, len(rows))
		r.Test = rows[cut:]
	}
	r.Train = slices.Concat(rows[:cut], held)
}

// Unite forms the groups of some rows, as [record.Kin.Unite] does, if the Order asks for groups. It returns the
// number of rows whose groups are too large.
func (r *Records) Unite(rows []int, digest func(row int) record.Key) (divided int) {
	if !r.Order.Grouped || r.Kin.Forms == nil {
		return 0
	}
	digests := make([]record.Key, len(r.Keys))
	for _, row := range rows {
		digests[r.ID(row)] = digest(row)
	}
	r.groups, divided = r.Kin.Unite(digests)
	return divided
}

// Group returns the key by which the record with an ID is shuffled together with others, or 0 if it is in no group.
func (r *Records) Group(id uint64) record.Key {
	if r.groups == nil {
		return 0
	}
	return r.groups[id]
}

// Together reports whether the samples with two IDs belong on one side of a split: they are parts of one record, or of one group.
func (r *Records) Together(a, b uint64) bool {
	a, b = record.IDOf(a), record.IDOf(b)
	return a == b || r.Group(a) != 0 && r.Group(a) == r.Group(b)
}

// Files returns the short names of the files of a table, or nil for a folder.
func (r *Records) Files() (names []string) {
	for _, p := range r.parts {
		if f, ok := p.rowReader.(*tableFile); ok {
			names = append(names, f.name)
		}
	}
	return names
}

// Has reports whether the data has the split "train", "validation" or "test", so that no other rows stand in for it in [Records.Rows].
func (r *Records) Has(part string) bool {
	wanted, _ := split.Of(part)
	if wanted == split.Test && len(r.Test) > 0 || wanted == split.Validation && r.ValidationID > 0 {
		return true
	}
	return len(r.Train) > 0 && wanted == cmp.Or(split.OfPath(filepath.ToSlash(r.Origin(r.Train[0]))), split.Train)
}
