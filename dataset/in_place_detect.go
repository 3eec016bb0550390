package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// inPlaceRows is the size from which the first job reads local Parquet files in place. A smaller table is decoded in
// seconds, and all of its rows then decide its preprocessing.
const inPlaceRows = 2_000_000

// detectInPlace recognizes a table in a bucket, or a large one in local Parquet files. It returns nil, nil for other
// local data, also if it is invalid.
func (p *probe) detectInPlace(ctx context.Context) (*Guess, error) {
	inBucket := urls.IsBucket(p.path)
	isPlain := p.Input == "" && p.Prompt == "" && p.Encoding == "" && !p.Frame &&
		(p.Task == "" || p.Task == guess.Classification || p.Task == guess.Regression)
	switch {
	case inBucket && !isPlain:
		return nil, notInPlace(p.path, "with these flags, the data is read as a whole")
	case !inBucket && (!isPlain || !p.mayHaveParts()):
		return nil, nil
	}
	rows := tableDefaults()
	rows.Path, rows.Partitions, rows.OnBroken, rows.Where = p.path, true, "skip", p.Where
	table, err := rows.openParts(ctx, p.env, p.Target)
	if err == nil {
		rows.Partitions = len(table.Partitions) > 0
		if g, err := p.detectPeriods(ctx, rows, table); g != nil || err != nil {
			return g, err
		}
	}
	fewestRows := cmp.Or(p.env.inPlaceRows, inPlaceRows)
	switch {
	case !inBucket && (err != nil || table.Len(split.Train) < fewestRows || splitColumnIn(table.Columns) != ""):
		return nil, ctx.Err()
	case errors.Is(err, parts.ErrNotParquet), errors.Is(err, source.ErrNoTables):
		return nil, notInPlace(p.path, err.Error())
	case err != nil:
		return nil, err
	}
	if table.Len(split.Test) == 0 {
		rows.TestSplit = guess.TestSplit(table.Len(split.Train))
	}
	t, selected, err := p.surveyParts(ctx, rows, table, guess.Known{RandomSplit: inBucket})
	if !inBucket && p.Where != "" && selected < fewestRows {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	switch isWhole := t.OnlyText || t.Images != nil; {
	case !inBucket && (isWhole || t.SplitByTime+t.SplitByGroup != ""):
		return nil, nil
	case isWhole:
		return nil, notInPlace(p.path, "a table of texts or images is read as a whole")
	}
	g := t.csvGuess()
	spec := g.Spec.(*CSV)
	spec.InPlace, spec.Missing = true, "median" // rows outside the sample may lack values
	g.sampled = p.env.sampled
	return g, nil
}

// mayHaveParts reports whether a local path is a table, and not one of several in a folder.
func (p *probe) mayHaveParts() bool {
	if p.info != nil && p.info.IsDir() {
		files, err := source.FindFiles(p.file)
		only := source.TableIn(p.file)
		return err == nil && (only == "" || only == "." || len(files.All())+len(files.Unused) == 1)
	}
	return p.info == nil || p.isFile() && source.IsTable(p.path)
}

// surveyParts guesses the task from a sample of a table, and estimates the training rows that where selects.
// It completes known.
func (p *probe) surveyParts(
	ctx context.Context, rows Table, table *parts.Table, known guess.Known,
) (*labeledRows, int, error) {
	if p.Target == "" {
		if err := guess.CheckColumns(table.Columns, rows.Path); err != nil {
			return nil, 0, err
		}
	}
	sample, err := table.Sample(ctx, rows.TestSplit)
	if err != nil {
		return nil, 0, err
	}
	known.Header, known.Target, known.IDs, known.Task = true, p.Target, p.IDs, p.Task
	known.DateOrder, known.NAValues = p.DateOrder, p.NAValues
	known.Rows = int(table.Selected(sample) * float64(table.Len(split.Train)))
	t := &labeledRows{rows: rows}
	t.Task, err = guess.Table(ctx, sample, rows.Path, known)
	return t, known.Rows, err
}

// notInPlace returns the error for data in a bucket that cannot be read there.
func notInPlace(path, why string) error {
	const text = "%s cannot be read from the bucket: %s (download it and use the local path; to serve it to other " +
		"machines, run 'dlnode data pack', upload the result, and pass its URL to --data)"
	return fmt.Errorf(text, path, why)
}

func isInPlace(spec Spec) bool {
	c, ok := spec.(*CSV)
	return ok && c.InPlace
}

// divisibleRows is [Guess.Divisible] for a table that is read in place.
func (c *CSV) divisibleRows(ctx context.Context, env Env) (int, error) {
	table, err := c.openParts(ctx, env, "")
	if err != nil || table.Len(split.Test) > 0 {
		return 0, err
	}
	return table.Len(split.Train), nil
}
