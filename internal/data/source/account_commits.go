package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/commits"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// This file compares the files that look like parts with the lists of package commits.

// The reasons for files that their writer has not committed.
const (
	notInStream      = "Spark has not committed them in " + commits.StreamDir
	notInTransaction = "Databricks has not committed them, or has replaced them"
)

// partsByName holds the files that look like parts.
type partsByName map[string]*candidate

// followCommits excludes the files that their writer has not committed.
func (l *Listing) followCommits(ctx context.Context, files []*candidate, notes *diag.Log) error {
	if l.hasOldRules() {
		return nil
	}
	parts := partsByName{}
	for _, f := range files {
		if f.rank != notTable && !f.logged && l.unasked(f.Name) != nil {
			parts[f.Name] = f
		}
	}
	streams := l.namesByDir(func(dir, _ string) bool { return path.Base(dir) == commits.StreamDir })
	for _, log := range slices.Sorted(maps.Keys(streams)) {
		table := strings.TrimSuffix(log, commits.StreamDir+"/")
		if err := l.followStream(ctx, table, streams[log], parts.below(table), notes); err != nil {
			err = fmt.Errorf("%s is the output of a Spark stream that cannot be read: %w", tableName(table), err)
			return &FormatError{Whole: true, err: err}
		}
	}
	if err := l.followTransactions(ctx, parts); err != nil {
		return err
	}
	return l.doubtManifests(ctx, files, parts, notes)
}

// namesByDir returns the base names of some entries, by their directories, which are empty or end with a slash.
func (l *Listing) namesByDir(wanted func(dir, name string) bool) map[string][]string {
	names := map[string][]string{}
	for _, e := range l.Entries {
		if dir, name := path.Split(e.Name); name != "" && e.Size != NotRegular && wanted(dir, name) {
			names[dir] = append(names[dir], name)
		}
	}
	return names
}

// below returns the parts below a directory, by their names relative to it.
func (all partsByName) below(dir string) partsByName {
	some := partsByName{}
	for name, f := range all {
		if rest, ok := strings.CutPrefix(name, dir); ok {
			some[rest] = f
		}
	}
	return some
}

// ending returns the longest name with which an absolute path ends, or "". The folder may have been moved since.
func (all partsByName) ending(absolute string) string {
	for absolute != "" && all[absolute] == nil {
		_, absolute, _ = strings.Cut(absolute, "/")
	}
	return absolute
}

// readLists returns the concatenated lists in some files of a directory, which is empty or ends with a slash.
func (l *Listing) readLists(
	ctx context.Context, dir string, names []string, parse func(io.Reader) ([]string, error),
) ([]string, error) {
	lists := make([][]string, len(names))
	err := requestEach(ctx, len(names), func(i int) error {
		return l.read(dir+names[i], func(in io.Reader) (err error) {
			lists[i], err = parse(in)
			return err
		})
	})
	return slices.Concat(lists...), err
}

// followStream excludes those parts of a table that the log of its stream lacks.
func (l *Listing) followStream(
	ctx context.Context, table string, log []string, parts partsByName, notes *diag.Log,
) error {
	if len(parts) == 0 {
		return nil
	}
	batches, err := commits.Batches(log)
	if err != nil {
		return err
	}
	paths, err := l.readLists(ctx, table+commits.StreamDir+"/", batches, commits.ReadBatch)
	if err != nil {
		return err
	}
	uncommitted, origin := maps.Clone(parts), ""
	var others []string
	for _, absolute := range paths {
		if name := parts.ending(absolute); name != "" {
			delete(uncommitted, name)
			origin = strings.TrimSuffix(absolute, name)
		} else {
			others = append(others, absolute)
		}
	}
	if len(uncommitted) == len(parts) {
		return errors.New("its log lists none of these files (to read them anyway, copy them to another folder)")
	}
	for _, f := range uncommitted {
		f.verdict = verdict{reason: notInStream}
	}
	l.doubtLost(table, origin, others, notes)
	return nil
}

// doubtLost raises a doubt if committed paths are selected, but not listed. Spark wrote the table at origin.
func (l *Listing) doubtLost(table, origin string, paths []string, notes *diag.Log) {
	lost := map[string]bool{}
	for _, absolute := range paths {
		if name := table + strings.TrimPrefix(absolute, origin); l.Selects(name) {
			lost[name] = true
		}
	}
	for _, e := range l.Entries {
		delete(lost, e.Name)
	}
	if len(lost) > 0 {
		const text = "files that Spark has committed are absent (copy them, unless they were deleted on purpose): %s"
		l.doubtAbsent(notes, text, listFiles(slices.Sorted(maps.Keys(lost))))
	}
}

// followTransactions excludes the parts that the markers of Databricks in their directories exclude.
func (l *Listing) followTransactions(ctx context.Context, parts partsByName) error {
	markers := l.namesByDir(func(_, name string) bool { return commits.IsMarker(name) })
	marked := l.namesByDir(func(dir, name string) bool { return markers[dir] != nil && parts[dir+name] != nil })
	dirs := slices.Sorted(maps.Keys(marked))
	return requestEach(ctx, len(dirs), func(i int) error {
		dir := dirs[i]
		transactions := commits.NewTransactions(markers[dir])
		for _, name := range markers[dir] {
			if !strings.HasPrefix(name, commits.Committed) {
				continue
			}
			if err := l.read(dir+name, transactions.Commit); err != nil {
				return err
			}
		}
		for _, name := range marked[dir] {
			if !transactions.Include(name) {
				parts[dir+name].verdict = verdict{reason: notInTransaction}
			}
		}
		return nil
	})
}

// markManifests finds the manifests among the files that no log accounts for. It opens none.
func (l *Listing) markManifests(files []*candidate) {
	if l.hasOldRules() {
		return
	}
	allowsPrefix := !numerics.PrefixedManifests.In(l.Numerics)
	for _, f := range files {
		prefix, mayBe := commits.ManifestPrefix(f.Name)
		if !mayBe || f.logged || f.Size == NotRegular || l.unasked(f.Name) == nil {
			continue
		}
		isItsPart := func(other *candidate) bool { return commits.IsUnloaded(other.Name, prefix) }
		if commits.IsManifest(path.Base(f.Name)) || allowsPrefix && slices.ContainsFunc(files, isItsPart) {
			f.manifest, f.verdict = true, verdict{byProduct: true}
		}
	}
}

// doubtManifests raises a doubt if the manifests of an export list only some of the parts with its prefix. The others
// are not excluded, since an export may have been added to earlier ones on purpose.
func (l *Listing) doubtManifests(ctx context.Context, files []*candidate, all partsByName, notes *diag.Log) error {
	manifests := map[string][]string{} // by prefix
	for _, f := range files {
		if f.manifest {
			prefix, _ := commits.ManifestPrefix(f.Name)
			manifests[prefix] = append(manifests[prefix], f.Name)
		}
	}
	prefixes := slices.Sorted(maps.Keys(manifests))
	unlisted := make([][]string, len(prefixes))
	isNew := func(f *candidate) bool { return !l.knows(f.Entry) }
	err := requestEach(ctx, len(prefixes), func(i int) error {
		parts := all.exportedTo(prefixes[i])
		if !slices.ContainsFunc(slices.Collect(maps.Values(parts)), isNew) { // its manifest may be archived too
			return nil
		}
		urls, err := l.readLists(ctx, "", manifests[prefixes[i]], commits.ReadManifest)
		unlisted[i] = parts.besides(urls)
		return err
	})
	if names := slices.Concat(unlisted...); len(names) > 0 {
		const text = "some parts are not in the manifest of their export, so rows may be repeated " +
			"(remove these parts, or else the manifest): %s"
		l.doubt(notes, text, listFiles(names))
	}
	return err
}

// exportedTo is like below for the directory of a prefix. If the prefix continues, only its own parts are returned.
func (all partsByName) exportedTo(prefix string) partsByName {
	dir, start := path.Split(prefix)
	some := all.below(dir)
	if start != "" {
		maps.DeleteFunc(some, func(name string, _ *candidate) bool { return !commits.IsUnloaded(name, start) })
	}
	return some
}

// besides returns the sorted names of the parts that some absolute paths leave out, unless they leave out all.
func (all partsByName) besides(paths []string) (names []string) {
	others := maps.Clone(all)
	for _, absolute := range paths {
		delete(others, all.ending(absolute))
	}
	if len(others) == len(all) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		names = append(names, others[name].Name)
	}
	return names
}
