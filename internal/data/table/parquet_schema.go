package table

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	types "github.com/parquet-go/parquet-go/format"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/format/zone"
)

// This file derives the columns of a Parquet file from its schema and its metadata.

func newParquetFile(f *parquet.File, o Options) (_ *parquetFile, err error) {
	features, _ := f.Lookup("huggingface")
	s := parquetSchema{o, f.Metadata().Schema[1:], writerSchemasOf(f, o.valueNumerics()), featuresOf(features)}
	p := &parquetFile{file: f}
	var head [][]byte
	for i, c := range f.Root().Columns() {
		column, declared := s.column(i, c)
		p.add(column, declared)
		head = append(head, []byte(c.Name()))
		if isRowIndex(c) {
			head[i] = nil
		}
	}
	if len(head) == 0 {
		return nil, errors.New("the Parquet file has no columns")
	}
	p.names, err = names(head, false)
	return p, err
}

func (p *parquetFile) add(c *parquetColumn, declared columnar.Type) {
	p.columns, p.builders, p.types = append(p.columns, c), append(p.builders, &c.Builder), append(p.types, declared)
}

// isRowIndex reports whether a column is an unnamed level of the index of a pandas DataFrame.
func isRowIndex(c *parquet.Column) bool { return strings.HasPrefix(c.Name(), "__index_level_") }

// parquetSchema holds all that decides how the columns of a file are read.
type parquetSchema struct {
	Options
	elements []types.SchemaElement // of the columns that remain
	writers  writerSchemas
	features map[string]feature
}

// literal reports whether the rule numerics.LiteralParquet applies.
func (s *parquetSchema) literal() bool { return numerics.LiteralParquet.In(s.valueNumerics()) }

// column returns the reader and the type of the next top-level column, which has the index i.
func (s *parquetSchema) column(i int, c *parquet.Column) (*parquetColumn, columnar.Type) {
	column := &parquetColumn{json: s.JSONFields}
	column.root = column.newNode(c, &s.elements)
	hints := s.hints(i, column.root)
	if unsupported := s.prepare(column.root, hints); unsupported != "" {
		column.root = nil // no page is decoded
		return column, columnar.Type{Unsupported: unsupported}
	}
	feature := s.features[c.Name()]
	isLabel := feature.Names != nil
	declared := columnar.Type{Categorical: isLabel, Classes: feature.classes(), RowIndex: isRowIndex(c) && !s.literal()}
	if !c.Leaf() {
		return column, declared
	}
	declared.Categorical = isLabel || hints[0].categorical
	declared.Strings = isString(c.Type()) && !numerics.NumericStrings.In(s.Numerics)
	declared.FloatBits, declared.Zone = floatBits(c.Type()), hints[0].zone
	switch {
	case s.JSONFields:
	case !isLabel:
		column.strings = isString(c.Type())
		column.numeric = !c.Repeated() && (declared.FloatBits > 0 || isSigned(c.Type()) && hints[0].unit == 0)
	case !numerics.UndeclaredTypes.In(s.Numerics):
		column.root.write = withoutLabel(column.root.write)
	}
	return column, declared
}

// hints returns a hint for each leaf of column i.
func (s *parquetSchema) hints(i int, root *parquetNode) []hint {
	switch {
	case !s.literal():
		return s.writers.hints(i, root.Name(), len(root.leaves))
	case root.Leaf() && s.typed():
		h := s.writers.arrow.hints(i, 1)[0]
		return []hint{{zone: h.zone, unit: h.unit, categorical: h.categorical}}
	}
	return make([]hint, len(root.leaves))
}

// prepare decides how each node of a column is written. It returns the first type that is not supported, or "".
func (s *parquetSchema) prepare(root *parquetNode, hints []hint) (unsupported string) {
	root.walk(func(c *parquetNode) {
		if s.literal() {
			c.unwrapByName()
		} else {
			c.unwrap()
			c.nanIsNull = c.Leaf() && (floatBits(c.Type()) > 0 || isLogical[*types.Float16Type](c.Type()))
			unsupported = cmp.Or(unsupported, c.unsupported())
		}
		if !c.Leaf() {
			return
		}
		if hints[0].geometry {
			unsupported = cmp.Or(unsupported, "GEOMETRY")
		}
		var err error
		if c.write, err = s.writer(c, hints[0], c == root); err != nil {
			unsupported = cmp.Or(unsupported, fmt.Sprintf("TIMESTAMP with the %v", err))
		}
		hints = hints[1:]
	})
	return unsupported
}

// writer returns how the values of a leaf are written. It fails for an unknown time zone.
func (s *parquetSchema) writer(c *parquetNode, h hint, topLevel bool) (valueWriter, error) {
	t := c.Type()
	decimal, isDecimal := logical[*types.DecimalType](t)
	switch perSecond, _ := timestampOf(t); {
	case isDecimal && !numerics.RoundedDecimals.In(s.valueNumerics()):
		return decimalWriter(int(decimal.Scale)), nil
	case topLevel && !s.typed():
		return valueWriterOf(t), nil
	case perSecond > 0:
		return s.timestampWriter(t, h, topLevel)
	case c.isConverted(deprecated.Interval) && !s.literal():
		return appendInterval, nil
	}
	return typedWriterOf(t, h), nil
}

// timestampWriter is writer for a timestamp. An instant is shown in UTC, unless Arrow names the zone of its top-level
// column. A model that stores no zone depends on that choice.
func (s *parquetSchema) timestampWriter(t parquet.Type, h hint, topLevel bool) (valueWriter, error) {
	shown, err := zone.Load(h.zone, s.Numerics)
	if err != nil {
		return nil, err
	}
	if !topLevel || s.writers.arrow == nil {
		shown = time.UTC
	}
	switch perSecond, isInstant := timestampOf(t); {
	case (isInstant && !h.naive || h.zone != "") && !s.literal():
		return instantWriter(perSecond, shown), nil
	case h.zone != "":
		return timeWriter(perSecond, shown, timestampLayout+"-07:00"), nil
	default:
		return timeWriter(perSecond, time.UTC, timestampLayout), nil
	}
}

// project returns a reader of some columns of p, which must not be used afterwards.
func (p *parquetFile) project(columns []GroupColumn) *parquetFile {
	some := &parquetFile{file: p.file}
	for _, c := range columns {
		some.names = append(some.names, c.Name)
		if c.Index >= 0 {
			some.add(p.columns[c.Index], p.types[c.Index])
		} else {
			some.add(&parquetColumn{constant: []byte(c.Constant)}, columnar.Type{})
		}
	}
	return some
}

// describe sets the columns of t. At the start of the file, it warns of those that cannot be read.
func (p *parquetFile) describe(t *Table) {
	t.columns, t.width, t.format = p.names, len(p.names), cellFormat
	t.hasNulls, t.types = true, p.types
	for i, declared := range p.types {
		if err := declared.Check(p.names[i]); err != nil && t.before == 0 {
			t.notes.Warn("%v", err)
		}
	}
}
