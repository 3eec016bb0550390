package dataset

import (
	"cmp"
	"errors"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Table holds the fields shared by the kinds that read one sample per row of a table: a delimited text file or a JSON Lines file
// (plain, .gz, .zst or .bz2), an Excel workbook (.xlsx) or a Parquet file. Settings that are left unset are detected
// from the file and reported before the first step. Title lines above the header, and rows of units or totals, are
// detected and skipped.
//
// A table may consist of several files with the same columns. Files that are named after splits, such as train-00000-of-00002.parquet,
// validation.jsonl and test/part-0.csv, form the training, validation and test sets. So do the rows of a table with a column
// such as "split", whose values are such names.
//
// A sample's ID is its row number, not counting headers, with training rows first.
type Table struct {
	Path       string  `yaml:"path" json:"-"`                                          // path of the table: a file, a directory, a zip file, or a pattern such as data/train-*.parquet
	Test       string  `yaml:"test" json:"-"`                                          // path of the table with the test set, in the same forms as path
	Delimiter  string  `yaml:"delimiter" json:"delimiter"`                             // field delimiter: "comma", "semicolon", "tab", "bar", "blank" for any run of whitespace, or "auto" to detect it
	Encoding   string  `yaml:"encoding,later" json:"encoding,omitempty"`               // character encoding, such as "windows-1252", "utf-16" or "shift_jis"; detected by default
	Sheet      string  `yaml:"sheet,later" json:"sheet,omitempty"`                     // name of the sheet in an Excel workbook; the first sheet by default
	Header     bool    `yaml:"header" json:"header"`                                   // whether the first row contains the column names; otherwise the columns are named 1, 2, 3, …
	Where      string  `yaml:"where,later,omitempty" json:"where,omitempty"`           // conditions that select the rows, such as "label=1" or "rating=4,5; lang=en"; * matches any value, and COLUMN.KEY selects list entries
	Partitions bool    `yaml:"partitions,later,omitempty" json:"partitions,omitempty"` // whether directories named KEY=VALUE, or the partitions of a Delta table, are columns
	Shuffle    uint64  `yaml:"shuffle,omitempty" json:"shuffle"`                       // seed for shuffling the rows before they are split; 0 is the same as 1 (set keep_order to turn shuffling off)
	TestSplit  float64 `yaml:"test_split" json:"test_split"`                           // fraction of the samples, taken from the end, to use as the test set
	OnBroken   string  `yaml:"on_broken" json:"on_broken"`                             // how to handle an invalid row: "fail" or "skip"
}

func tableDefaults() Table { return Table{Delimiter: "auto", Header: true, OnBroken: "fail"} }

func (t *Table) check() error {
	return errors.Join(
		field.Given("path", t.Path, "the path of a table, such as a CSV or Parquet file"),
		field.OneOf("delimiter", t.Delimiter, "auto", "comma", "semicolon", "tab", "bar", reader.Blank),
		checkEncoding(t.Encoding),
		checkFilter(t.Where),
		checkSplit(t.TestSplit),
		field.Check(t.TestSplit == 0 || t.Test == "", "test_split", t.TestSplit, "0 when test is set"),
		checkBroken(t.OnBroken))
}

func checkFilter(where string) error {
	_, err := schema.ParseFilter(where, numerics.Newest)
	return field.Check(err == nil, "where", where, "COLUMN=VALUE, such as label=1 or rating=4,5")
}

// describe returns the part of a descriptor that follows from embedding t.
func (t *Table) describe() descriptor {
	d := Description{Path: t.Path, Table: true, Where: t.Where}
	return descriptor{Description: d, testSplit: &t.TestSplit, onBroken: &t.OnBroken, encoding: &t.Encoding, mayHoldOut: true}
}

// fields returns the fields that begin the data section of a first job.
func (t *Table) fields() trait.Fields {
	f := trait.Path(t.Path)
	if !t.Header {
		f.Add("header", false, "there is no header row; columns are named 1, 2, 3, …")
	}
	f.Add("delimiter", unless(t.Delimiter, "auto"), "the field separator")
	f.Add("encoding", t.Encoding, "")
	if t.Partitions {
		f.Add("partitions", true, "directories named KEY=VALUE are columns")
	}
	f.Add("where", t.Where, "selects the rows")
	return f
}

// source returns the source of the rows.
func (t *Table) source(env Env) (*source.Table, error) {
	tmp, err := env.decodedDir()
	filter, invalid := schema.ParseFilter(t.Where, env.Numerics)
	src := &source.Table{
		Path: env.at(t.Path), Test: env.at(t.Test), Format: t.options(env.Numerics), Shuffle: t.Shuffle, TestSplit: t.TestSplit, Skip: t.OnBroken == "skip", TempDir: tmp,
		Partitions: t.Partitions, Filter: filter, Kept: env.kept, Announce: env.announce,
	}
	if !numerics.SplitByPosition.In(env.Numerics) {
		src.SplitColumns = source.SplitColumns
	}
	return src, cmp.Or(err, invalid)
}

// records is like source, for records whose fields are JSON and may be absent.
func (t *Table) records(env Env) (*source.Table, error) {
	src, err := t.source(env)
	src.Format.JSONFields = true
	src.AnyKeys = !numerics.SameRecordKeys.In(env.Numerics)
	return src, err
}

// options returns the parser options under a numerics version.
func (t *Table) options(version int) reader.Options {
	return reader.Options{
		Delimiter: t.Delimiter, Encoding: t.Encoding, Sheet: t.Sheet, NoHeader: !t.Header,
		Released: numerics.PlainTables.In(version), Numerics: version,
	}
}
