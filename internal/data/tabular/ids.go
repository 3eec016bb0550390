package tabular

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
)

// InputIDs is the name of the model input that holds one index for each ID column.
const InputIDs = "ids"

// The number of rows in the table of IDs.
const (
	DefaultIDBins = 1 << 20
	MaxIDBins     = 1 << 24 // larger indices are not exact in float32
)

// IDColumn is the preprocessing of a column of IDs. Its value in x is [column.HashID] modulo [Transform.IDBins].
type IDColumn struct {
	Name string       `json:"name"`
	NA   column.Marks `json:"na,omitempty"` // markers that are hashed like an empty field

	// These describe the training rows. They are zero before numerics version 11.
	Gaps     float64 `json:"gaps,omitempty"`     // share of the rows without an ID
	Complete bool    `json:"complete,omitempty"` // all had an ID
	Integers bool    `json:"integers,omitempty"` // all IDs were integers

	Long bool `json:"long,omitempty"` // some IDs were integers that a float64 would round; false before version 14
}

// index returns the row of a field in a table of bins rows.
func (c *IDColumn) index(field []byte, bins int) float32 {
	if c.NA != nil && c.NA.Has(column.Trim(field), false) {
		field = nil
	}
	return float32(column.HashID(c.Name, field) % uint64(bins))
}

// lacks reports whether a field has no ID.
func (c *IDColumn) lacks(field []byte) bool {
	b := column.Trim(field)
	return column.IsMissing(b) || c.NA.Has(b, false)
}

// check returns a warning if a field is unlike the IDs of the training rows. floatBits is as for [CheckRounding].
func (c *IDColumn) check(field []byte, floatBits int) *column.Warning {
	if c.lacks(field) {
		if c.Complete {
			return warning(column.MissingValue, "the ID is missing, but no training row lacked it")
		}
		return nil
	}
	if doubt := CheckRounding(field, floatBits); doubt != nil {
		return doubt
	}
	if c.Integers && !isInteger(column.CanonicalID(field)) {
		const text = "the ID %q is not an integer, unlike those of the training rows"
		return warning(column.AlteredID, text, column.Short(field))
	}
	return nil
}

// RejectRounding returns an error if a warning of [CheckRounding] means that the model cannot recognize an ID, because
// it has learned the IDs with all their digits.
func RejectRounding(c *IDColumn, doubt *column.Warning) error {
	if doubt == nil || !c.Long {
		return nil
	}
	return errors.New(doubt.Text)
}

// isInteger reports whether an ID consists of digits, after an optional minus sign.
func isInteger(id []byte) bool {
	digits := bytes.TrimPrefix(id, []byte("-"))
	return len(digits) > 0 && !slices.ContainsFunc(digits, func(c byte) bool { return c < '0' || c > '9' })
}

// scientific matches a large number as Python, R, Java and Excel print it, but not a hash such as 377e5019.
var scientific = regexp.MustCompile(`^-?\d([.,]\d+[eE]\+?|[eE]\+)\d\d?$`)

// CheckRounding returns a warning if an ID shows that it was converted to a floating-point number. floatBits is the
// size of the floats in which it is stored, or 0. The warning lacks the column and the value.
func CheckRounding(field []byte, floatBits int) *column.Warning {
	b := column.Trim(field)
	hasMark := slices.ContainsFunc(b, func(c byte) bool { return c == '.' || c == '+' })
	if floatBits == 0 && !hasMark {
		return nil
	}
	if !isRoundedInteger(column.CanonicalID(b), cmp.Or(floatBits, 64)) && !(hasMark && scientific.Match(b)) {
		return nil
	}
	const text = "the ID %q is a floating-point number, and may have lost digits " +
		"(keep IDs as strings or integers, such as Int64 in pandas)"
	return warning(column.AlteredID, text, column.Short(b))
}

// isRoundedInteger reports whether an ID is the text of a float that stands for several integers.
func isRoundedInteger(id []byte, floatBits int) bool {
	exactBelow := float64(1 << 53)
	if floatBits == 32 {
		exactBelow = 1 << 24
	}
	if !isInteger(id) {
		return false
	}
	v, err := strconv.ParseFloat(string(id), floatBits)
	isPrinted := func(decimals int) bool { return strconv.FormatFloat(v, 'f', decimals, floatBits) == string(id) }
	return err == nil && math.Abs(v) >= exactBelow && (isPrinted(-1) || isPrinted(0))
}

// describeIDs records the gaps and the form of the IDs in some rows.
func (r *Fitted) describeIDs(ctx context.Context, t *Transform, rows []int) error {
	if len(t.IDs) == 0 {
		return nil
	}
	places := r.places(idNames(t))
	columns := slices.Compact(slices.Sorted(slices.Values(places)))
	totals := make([]idCounts, len(places))
	count := func(rows []int) ([]idCounts, error) {
		counts := make([]idCounts, len(places))
		return counts, r.EachBatch(ctx, rows, columns, func(b *source.Batch) error {
			for k, at := range places {
				counts[k].add(t.IDs[k].count(&b.Columns[slices.Index(columns, at)]))
			}
			return nil
		})
	}
	err := parallel.Chunks(ctx, source.InFileOrder(rows), source.RowsPerTask(len(columns)), count,
		func(counts []idCounts) error {
			for k, n := range counts {
				totals[k].add(n)
			}
			return nil
		})
	for k, n := range totals {
		c := &t.IDs[k]
		c.Gaps, c.Complete = float64(n.gaps)/float64(len(rows)), n.gaps == 0
		c.Integers = n.texts == 0 && n.gaps < len(rows)
		c.Long = n.long > 0 && !numerics.GuessedFields.In(r.Numerics)
		if 2*n.lists > len(rows)-n.gaps {
			r.log.Warn("column %s has lists, each of which is hashed as one ID (to embed their elements, "+
				"move the column from ids to id_lists, and add an embedding for it)", ShownName(c.Name))
		}
	}
	return err
}

// idCounts counts the rows by the form of their ID.
type idCounts struct {
	gaps  int // no ID
	texts int // no integer
	lists int // in brackets
	long  int // an integer that a float64 would round; counting stops at the first one of a batch
}

func (n *idCounts) add(o idCounts) {
	*n = idCounts{n.gaps + o.gaps, n.texts + o.texts, n.lists + o.lists, n.long + o.long}
}

func (c *IDColumn) count(fields *columnar.Column) (n idCounts) {
	values := fields.Values()
	rows := make([]int32, len(values))
	for _, at := range fields.Index {
		rows[at]++
	}
	for at, value := range values {
		const floatDigits = 16 // every longer integer exceeds 2^53
		switch id := column.CanonicalID(value); {
		case c.lacks(value):
			n.gaps += int(rows[at])
		case !isInteger(id):
			n.texts += int(rows[at])
		case n.long == 0 && len(id) > floatDigits && !isRoundedInteger(id, 64):
			n.long += int(rows[at])
		}
		if bytes.HasPrefix(value, []byte("[")) && bytes.HasSuffix(value, []byte("]")) {
			n.lists += int(rows[at])
		}
	}
	return n
}

// idNames returns the names of the ID columns.
func idNames(t *Transform) (names []string) {
	for _, c := range t.IDs {
		names = append(names, c.Name)
	}
	return names
}

// validateIDs checks the ID columns of a decoded transform.
func validateIDs(t *Transform) error {
	if len(t.IDs) > 0 && (t.IDBins < 1 || t.IDBins > MaxIDBins) {
		return fmt.Errorf("id_bins is %d, want 1 to %d", t.IDBins, MaxIDBins)
	}
	return nil
}

// addIDs adds the ID columns of the options to a transform.
func (c *Options) addIDs(t *Transform) {
	for _, name := range c.IDs {
		t.IDs, t.IDBins = append(t.IDs, IDColumn{Name: name, NA: c.marksOf(name)}), c.IDBins
	}
}
