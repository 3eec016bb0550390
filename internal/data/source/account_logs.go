package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/data/deltalog"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// This file handles the tables whose directories also hold the files of earlier versions: Delta, Hudi and Iceberg.

// The directories in which Hudi and Iceberg keep their logs.
const (
	hudiDir    = ".hoodie"
	icebergDir = "metadata"
)

// hudiMarker begins the name of a file in each partition of a Hudi table. The partition may have any name.
const hudiMarker = ".hoodie_partition_metadata"

var logDirs = []string{deltalog.Dir, hudiDir, icebergDir}

// icebergVersion matches the file that describes a version of an Iceberg table.
var icebergVersion = regexp.MustCompile(`^(v\d+|\d+-[-0-9a-f]+)(\.gz)?\.metadata\.json(\.gz)?$`)

// cutLog splits the name of a file in a log into the table's directory, which is empty or ends with a slash, the log's
// directory and the rest. log is "" for any other file.
func cutLog(name string) (table, log, rest string) {
	for rest = name; ; table += log + "/" {
		var found bool
		if log, rest, found = strings.Cut(rest, "/"); !found {
			return "", "", ""
		}
		if log == deltalog.Dir || log == hudiDir || log == icebergDir && icebergVersion.MatchString(rest) {
			return table, log, rest
		}
	}
}

// followLogs returns the selected files, with the verdict on those that are in a table with a log.
func (l *Listing) followLogs(ctx context.Context, notes *diag.Log) ([]*candidate, error) {
	var files []*candidate
	logs := map[string]map[string][]string{} // the names in each log of each table
	for _, e := range l.Entries {
		if table, log, rest := cutLog(e.Name); log != "" && !slices.ContainsFunc(l.unasked(table), isHidden) {
			if logs[table] == nil {
				logs[table] = map[string][]string{}
			}
			logs[table][log] = append(logs[table][log], rest)
		}
		if (l.Selects(e.Name) || l.hidesMatches(e)) && !strings.HasSuffix(e.Name, "/") {
			files = append(files, &candidate{Entry: e})
		}
	}
	for _, table := range slices.Sorted(maps.Keys(logs)) { // a table that is inside another comes later, and wins
		isOutside := func(f *candidate) bool { return !strings.HasPrefix(f.Name, table) }
		inside := slices.DeleteFunc(slices.Clone(files), isOutside)
		if len(inside) == 0 {
			continue
		}
		var err error
		switch log := logs[table]; {
		case log[deltalog.Dir] != nil: // it may have the other logs too, for other readers
			err = l.followDelta(ctx, table, log[deltalog.Dir], inside, notes)
		case log[hudiDir] != nil:
			err = unreadLog(table, "a Hudi", convertHudi)
		default:
			err = unreadLog(table, "an Iceberg", convertIceberg)
		}
		if err != nil {
			return nil, &FormatError{Whole: true, err: err}
		}
	}
	for _, f := range files {
		if dir, name := path.Split(f.Name); strings.HasPrefix(name, hudiMarker) && !f.logged {
			return nil, &FormatError{Whole: true, err: unreadLog(dir, "a partition of a Hudi", convertHudi)}
		}
	}
	return files, nil
}

func isHidden(element string) bool { return archive.LeftBehind(element) || isUnderscored(element) }

func unreadLog(table, format, remedy string) error {
	const text = "%s is %s table, whose files may hold deleted and outdated rows; dlnode does not read its log (%s)"
	return fmt.Errorf(text, tableName(table), format, remedy)
}

// tableName returns the subject of a message about the table in a directory of the listing.
func tableName(table string) string {
	if table == "" {
		return "this"
	}
	return printable(path.Clean(table))
}

// followDelta makes parts of the current files of a Delta table, and by-products of its other files.
func (l *Listing) followDelta(
	ctx context.Context, table string, log []string, files []*candidate, notes *diag.Log,
) error {
	snapshot, err := deltalog.Read(ctx, log, func(name string) (io.ReadCloser, error) {
		return l.Open(path.Join(table, deltalog.Dir, name))
	})
	if errors.Is(err, deltalog.ErrUnsupported) {
		err = fmt.Errorf("%w (%s)", err, convertDelta)
	}
	if err == nil {
		err = l.applySnapshot(snapshot, table, files, notes)
	}
	if err != nil {
		return fmt.Errorf("%s is a Delta table that cannot be read: %w", tableName(table), err)
	}
	return nil
}

func (l *Listing) applySnapshot(snapshot *deltalog.Snapshot, table string, files []*candidate, notes *diag.Log) error {
	byName := map[string]*candidate{}
	for _, f := range files {
		byName[f.Name] = f
		f.logged, f.verdict = true, verdict{byProduct: true}
		if HasRecords(f.Name) && plainExtension(f.Name) != ".parquet" && !slices.ContainsFunc(l.unasked(f.Name), isHidden) {
			f.verdict = verdict{reason: "they are not in the log of the Delta table"}
		}
	}
	current := 0
	for _, logged := range snapshot.Files {
		name := table + logged.Path
		f := byName[name]
		switch {
		case !l.Selects(name):
			continue
		case f == nil:
			return fmt.Errorf("its file %s is absent (copy the whole table)", printable(logged.Path))
		case f.Size != logged.Size:
			const text = "its file %s has %d bytes instead of %d (copy it again, or run git lfs pull)"
			return fmt.Errorf(text, printable(logged.Path), f.Size, logged.Size)
		}
		f.verdict, f.partitions = verdict{rank: surelyTable, parquet: true}, partitionsOf(table)
		for _, key := range snapshot.Partitions {
			f.partitions = append(f.partitions, partition{key, logged.Partition[key]})
		}
		if !l.hasOldRules() {
			f.schema = snapshot.Columns
		}
		current++
	}
	if current == 0 {
		return fmt.Errorf("its version %d has no rows there", snapshot.Version)
	}
	notes.Note("%s is a Delta table; the files of its version %d are read", tableName(table), snapshot.Version)
	return nil
}
