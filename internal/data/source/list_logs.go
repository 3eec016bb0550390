package source

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/commits"
	"github.com/dlnode/dlnode/internal/data/deltalog"
)

// This file finds the log of a table from a path that lies inside the table.

// logs returns the names of the directories that may hold a log.
func (l *Listing) logs() []string {
	if l.hasOldRules() {
		return logDirs
	}
	return append(slices.Clip(logDirs), commits.StreamDir)
}

// logIn returns the name of the log's directory if dir is a Delta, Hudi or Iceberg table, and otherwise "".
func logIn(tree fs.FS, dir string) string { return firstLog(tree, dir, logDirs) }

// firstLog returns the first of some logs that a directory has, or "".
func firstLog(tree fs.FS, dir string, logs []string) string {
	isVersion := func(e fs.DirEntry) bool { return icebergVersion.MatchString(e.Name()) }
	for _, log := range logs {
		name := path.Join(dir, log)
		if info, err := fs.Stat(tree, name); err != nil || !info.IsDir() {
			continue
		}
		if log != icebergDir {
			return log
		}
		if entries, err := fs.ReadDir(tree, name); err == nil && slices.ContainsFunc(entries, isVersion) {
			return log
		}
	}
	return ""
}

// logsAbove returns the logs that count for a folder if they are in a directory from which some elements lead to it.
// Iceberg may put directories of any name below data, and Hudi anywhere.
func (l *Listing) logsAbove(elements []string) (logs []string) {
	const icebergData = "data"
	isOther := func(element string) bool { return !isPartition(element) && element != icebergData }
	switch {
	case !slices.ContainsFunc(elements, isOther):
		return l.logs()
	case elements[0] == icebergData && !l.hasOldRules():
		logs = []string{icebergDir}
	case l.seeksLogs() && len(elements) == 1 && deltaPrefix.MatchString(elements[0]):
		logs = []string{deltalog.Dir}
	}
	if l.seeksLogs() && !slices.ContainsFunc(elements, isHidden) {
		logs = append(logs, hudiDir)
	}
	return logs
}

// deltaPrefix matches the random directories that Delta uses instead of partitions, as it does with column mapping.
var deltaPrefix = regexp.MustCompile(`^[0-9A-Za-z]{2}$`)

// literal turns a name into a pattern that matches it.
var literal = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `\\`)

// WidenToLog is like widenToLog for the listing of a bucket, and adds the files of the log. dirs are the bucket and the
// directories that lead to l. list returns the files below the first n of them whose names begin with a prefix. The
// root of the result is at the first root of dirs. It lacks Open.
func (l Listing) WidenToLog(
	dirs []string, list func(n int, prefix string) ([]Entry, error),
) (wide Listing, root int, err error) {
	isVersion := func(e Entry) bool { return icebergVersion.MatchString(path.Base(e.Name)) }
	for root = len(dirs); root > 0; root-- {
		for _, log := range l.logsAbove(dirs[root:]) {
			found, err := list(root, log+"/")
			if err != nil {
				return l, 0, err
			}
			if len(found) > 0 && (log != icebergDir || slices.ContainsFunc(found, isVersion)) {
				return l.seenFromAbove(path.Join(dirs[root:]...), found), root, nil
			}
		}
	}
	if prefix := l.markerPrefix(); prefix != "" {
		markers, err := list(len(dirs), prefix)
		return l.seenFromAbove("", markers), len(dirs), err
	}
	return l, len(dirs), nil
}

// markerPrefix returns how the names of the markers begin that the files may have beside them, or "". A listing for a
// pattern such as part-* lacks these markers.
func (l *Listing) markerPrefix() string {
	hasTransaction := func(e Entry) bool { return commits.HasTransaction(e.Name) }
	isOfHudi := func(e Entry) bool { return hudiPart.MatchString(path.Base(e.Name)) }
	switch {
	case l.Pattern == "" || l.hasOldRules():
		return ""
	case slices.ContainsFunc(l.Entries, hasTransaction):
		return "_"
	case l.seeksLogs() && slices.ContainsFunc(l.Entries, isOfHudi):
		return hudiMarker
	}
	return ""
}

// seenFromAbove returns the listing of a directory that has some other files, and those of l at a path.
func (l Listing) seenFromAbove(at string, others []Entry) Listing {
	wide := lister{Listing: l, listed: map[string]bool{}}
	wide.Entries, wide.Open = nil, nil
	wide.Pattern = path.Join(literal.Replace(at), l.Pattern)
	for _, e := range l.Entries {
		e.Name = strings.TrimPrefix(at+"/", "/") + e.Name
		wide.add(e)
	}
	for _, e := range others {
		wide.add(e)
	}
	return wide.Listing
}

// widenToLog moves the root of a pattern up to the table with a log that contains it, if there is one.
func widenToLog(root, pattern string, version int) (string, string) {
	l, dir := Listing{Numerics: version}, root
	if info, err := os.Lstat(filepath.Clean(root)); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		if target, err := filepath.EvalSymlinks(root); err == nil && firstLog(os.DirFS(root), ".", l.logs()) == "" {
			dir = target // a link such as latest may name a partition
		}
	}
	var below []string // the elements that lead from dir to root
	for firstLog(os.DirFS(dir), ".", l.logsAbove(below)) == "" {
		full, err := filepath.Abs(dir)
		if err != nil || full == filepath.Dir(full) {
			return root, pattern
		}
		dir, below = filepath.Join(dir, ".."), slices.Insert(below, 0, filepath.Base(full))
	}
	return dir, path.Join(literal.Replace(path.Join(below...)), pattern)
}
