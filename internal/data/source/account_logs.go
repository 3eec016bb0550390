package source

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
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

// hudiPart matches the name of a data file of Hudi: an ID, a token of its writer, and the time of its commit.
var hudiPart = regexp.MustCompile(`^[-0-9a-f]+-\d+_\d+-\d+-\d+_\d{14,17}\.parquet$`)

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
			var unlisted []*candidate
			if unlisted, err = l.followDelta(ctx, table, log[deltalog.Dir], inside, notes); unlisted != nil {
				files = append(files, unlisted...)
				sortNaturally(files, func(f *candidate) string { return f.Name })
			}
		case log[hudiDir] != nil:
			err = unreadLog(table, "a Hudi", convertHudi)
		default:
			err = unreadLog(table, "an Iceberg", convertIceberg)
		}
		if err != nil {
			return nil, err
		}
	}
	return files, l.checkHudiMarkers(files)
}

// checkHudiMarkers returns an error if some files are in a partition of a Hudi table whose log is out of sight.
func (l *Listing) checkHudiMarkers(files []*candidate) error {
	marked := map[string]bool{} // directories
	for _, e := range l.Entries {
		dir, name := path.Split(e.Name)
		if strings.HasPrefix(name, hudiMarker) && (l.seeksLogs() || l.Selects(e.Name)) {
			marked[dir] = true
		}
	}
	for _, f := range files {
		if dir, _ := path.Split(f.Name); marked[dir] && !f.logged {
			return unreadLog(dir, "a partition of a Hudi", convertHudi)
		}
	}
	return nil
}

func isHidden(element string) bool { return archive.LeftBehind(element) || isUnderscored(element) }

func unreadLog(table, format, remedy string) error {
	const text = "%s is %s table, whose files may hold deleted and outdated rows; dlnode does not read its log (%s)"
	return &FormatError{Whole: true, err: fmt.Errorf(text, tableName(table), format, remedy)}
}

// tableName returns the subject of a message about the table in a directory of the listing.
func tableName(table string) string {
	if table == "" {
		return "this"
	}
	return printable(path.Clean(table))
}

// unseenLogs describes the data files of formats whose log may be out of sight, as it is for copied files.
var unseenLogs = []struct {
	format string
	name   *regexp.Regexp
}{
	{"Hudi", hudiPart},
	{"Paimon", regexp.MustCompile(`^data-[-0-9a-f]{36}-\d+(\.\w+)?\.parquet$`)},
}

// isNamedLikeLogged reports whether the name of a file suggests one of the unseenLogs.
func isNamedLikeLogged(name string) bool {
	for _, log := range unseenLogs {
		if log.name.MatchString(name) {
			return true
		}
	}
	return false
}

// doubtUnseenLogs raises a doubt if parts are named like such files. A name is no proof.
func (l *Listing) doubtUnseenLogs(parts []*candidate, notes *diag.Log) {
	for _, log := range unseenLogs {
		var names []string
		for _, f := range parts {
			if !f.logged && log.name.MatchString(path.Base(f.Name)) {
				names = append(names, f.Name)
			}
		}
		if names != nil {
			const text = "some parts are named like those of a %s table, whose log dlnode does not read, so they may " +
				"hold deleted and outdated rows (export the table's current rows to Parquet): %s"
			l.doubt(notes, text, log.format, listFiles(names))
		}
	}
}
