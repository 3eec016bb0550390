package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/data/deltalog"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// This file compares the latest version of a Delta table with the files in its directory.

// followDelta makes parts of the current files of a Delta table, and by-products of its other files. It returns the
// parts that are not among the files.
func (l *Listing) followDelta(
	ctx context.Context, table string, log []string, files []*candidate, notes *diag.Log,
) (unlisted []*candidate, _ error) {
	snapshot, err := l.readDelta(ctx, table, log)
	if err != nil {
		return nil, unreadDelta(table, err)
	}
	faults, err := l.checkDelta(table, snapshot.Files, files)
	if err != nil {
		return nil, err
	}
	byName := map[string]*candidate{}
	for _, f := range files {
		byName[f.Name] = f
		f.logged, f.verdict = true, verdict{byProduct: true}
		isOtherTable := HasRecords(f.Name) && plainExtension(f.Name) != ".parquet"
		if isOtherTable && !slices.ContainsFunc(l.unasked(f.Name), isHidden) {
			f.verdict = verdict{reason: "they are not in the log of the Delta table"}
		}
	}
	for _, logged := range snapshot.Files {
		part := l.deltaPart(table, snapshot, logged)
		part.unreadable = faults[logged.Path]
		switch f := byName[part.Name]; {
		case part.unreadable != nil && l.isKnown == nil:
			return nil, part.unreadable
		case f != nil:
			*f = *part
		default:
			unlisted = append(unlisted, part)
		}
	}
	notes.Note("%s is a Delta table; the files of its version %d are read", tableName(table), snapshot.Version)
	return unlisted, nil
}

func unreadDelta(table string, cause error) error {
	err := fmt.Errorf("%s is a Delta table that cannot be read: %w", tableName(table), cause)
	return &FormatError{Whole: true, err: err}
}

// readDelta returns the latest version of a table, with only the files that the pattern selects.
func (l *Listing) readDelta(ctx context.Context, table string, log []string) (*deltalog.Snapshot, error) {
	snapshot, err := deltalog.Read(ctx, log, func(name string) (io.ReadCloser, error) {
		return l.Open(table + deltalog.Dir + "/" + name)
	})
	if errors.Is(err, deltalog.ErrUnsupported) {
		err = fmt.Errorf("%w (%s)", err, convertDelta)
	}
	if err != nil {
		return nil, err
	}
	snapshot.Files = slices.DeleteFunc(snapshot.Files, func(f deltalog.File) bool { return !l.Selects(table + f.Path) })
	if len(snapshot.Files) == 0 {
		return nil, fmt.Errorf("its version %d has no rows there", snapshot.Version)
	}
	return snapshot, nil
}

func (l *Listing) deltaPart(table string, snapshot *deltalog.Snapshot, logged deltalog.File) *candidate {
	f := &candidate{Entry: Entry{table + logged.Path, logged.Size}, logged: true, types: snapshot.Types}
	f.verdict, f.partitions = verdict{rank: surelyTable, parquet: true}, partitionsOf(table)
	for _, key := range snapshot.Partitions {
		f.partitions = append(f.partitions, partition{key, logged.Partition[key]})
	}
	if !l.hasOldRules() {
		f.schema = snapshot.Columns
	}
	return f
}

// checkDelta returns [Part.Unreadable] for the current files of a table, by their paths in the log.
func (l *Listing) checkDelta(table string, current []deltalog.File, files []*candidate) (map[string]error, error) {
	sizes, err := l.sizesAfterLog(table, current, files)
	if err != nil {
		return nil, err
	}
	faults := map[string]error{}
	for _, f := range current {
		fault := f.Check()
		switch size, exists := sizes[table+f.Path]; {
		case fault != nil:
			fault = fmt.Errorf("%w (%s)", fault, purgeDelta)
		case !exists:
			fault = fmt.Errorf("its file %s is absent (copy the whole table)", printable(f.Path))
		case size != f.Size:
			const text = "its file %s has %d bytes instead of %d (copy it again, or run git lfs pull)"
			fault = fmt.Errorf(text, printable(f.Path), size, f.Size)
		default:
			continue
		}
		faults[f.Path] = unreadDelta(table, fault)
	}
	return faults, nil
}

// sizesAfterLog returns the sizes of the files of a table, by name. A writer completes its files before it commits
// them, so only a listing that begins after that of the log is sure to have them all. The first listing is what finds
// the log, and it usually suffices.
func (l *Listing) sizesAfterLog(table string, current []deltalog.File, files []*candidate) (map[string]int64, error) {
	sizes := map[string]int64{}
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	differs := func(f deltalog.File) bool { return sizes[table+f.Path] != f.Size }
	if l.relist == nil || !slices.ContainsFunc(current, differs) {
		return sizes, nil
	}
	entries, err := l.relist()
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	return sizes, err
}
