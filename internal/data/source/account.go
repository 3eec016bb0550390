package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file decides what each file of a folder is. It does no I/O of its own, so a directory, a zip file and a bucket
// follow the same rules:
//
//	listing ─► Delta logs ─► a verdict on each file ─► lists of commits ─► the preferred format ─► partitions, splits

// An Entry is a file of a [Listing].
type Entry struct {
	Name string // slash-separated and relative to the folder; it ends with a slash for a directory, which is optional
	Size int64  // in bytes, or NotRegular
}

// NotRegular is the size of an [Entry] that must not be opened to examine it, such as a named pipe or a broken link.
const NotRegular = -1

// A Listing describes a folder.
type Listing struct {
	Entries []Entry // its files at any depth, in any order, including those whose names begin with . or _
	// Pattern, as in [path.Match], selects files, and directories with all below them. "" selects everything.
	// The element ** matches any number of directories.
	Pattern string
	// Open opens an entry. It is called concurrently. Only logs and lists of commits are read to their end, and a large
	// file with the extension of a table is not opened.
	Open func(name string) (io.ReadCloser, error)

	Numerics int // the version of the rules; 0 means the newest

	isKnown    func(Entry) bool        // as in Location
	relist     func() ([]Entry, error) // returns the selected files as they are now; may be nil
	conversion *Conversion             // may be nil
	local      bool                    // the files are on this machine, so a failure to open one is not transient
	isLog      bool                    // as in Location
	doubts     []string                // why the folder is rejected
}

// seeksLogs reports whether a log also counts for a single file, and beyond directories that are not named key=value.
func (l *Listing) seeksLogs() bool { return !numerics.NearbyLogs.In(l.Numerics) }

// hasOldRules reports whether lists of commits, Delta's schema and ** have no meaning.
func (l *Listing) hasOldRules() bool { return numerics.UncommittedFiles.In(l.Numerics) }

// A Part is a file that holds rows of a table. It may be empty, even without a header or a footer.
type Part struct {
	Entry
	Parquet   bool              // its extension, its content or a log says so, and it is not compressed as a whole
	Split     split.Split       // None for a part that is not named after a split, although the training parts are
	Partition map[string]string // its value for each of Inventory.Partitions; a missing value is ""
	Schema    []string          // the columns of its table, if a log declares them; any other column of the file is hidden
	Types     map[string]string // those that a log declares, by column, such as long or decimal(5,2)

	// Unreadable is a [*FormatError] if the file is absent, or does not hold the rows that its log gives it. Such a part
	// must not be read. It is listed only for a caller that sets [Location.IsKnown].
	Unreadable error
}

// An Unread file is neither a part nor a known by-product.
type Unread struct {
	Name   string
	Reason string // completes "files that are not read because"
	Rows   bool   // it may hold rows of the table, so the user is warned
}

// An Inventory accounts for each selected file of a [Listing], in Parts, ByProducts or Unread.
type Inventory struct {
	Parts      []Part   // in the order of their rows; never empty
	Partitions []string // the names of the partition columns, outermost first; without a key that names the splits
	ByProducts []string // markers, checksums, documentation, images, logs, and the files that a log has removed
	Unread     []Unread
	Notes      diag.Log // on Unread, on absent parts, and on the versions of Delta tables
}

// ErrNoTables is wrapped by the error for a folder that has nothing like a table.
var ErrNoTables = errors.New("no tables found (expected files that end in .csv, .tsv, .xlsx, .parquet or .jsonl)")

// Account finds the table that the writer of a folder meant. The error is a [*FormatError] if the folder holds a
// dataset that cannot be read as it is. Errors do not include the folder's name.
func Account(ctx context.Context, l Listing) (*Inventory, error) {
	l.Entries = slices.Clone(l.Entries)
	sortNaturally(l.Entries, func(e Entry) string { return e.Name })
	inv := &Inventory{}
	files, err := l.followLogs(ctx, &inv.Notes)
	if err != nil {
		return nil, err
	}
	l.markManifests(files)
	if err := l.examineAll(ctx, files); err != nil {
		return nil, err
	}
	if err := l.followCommits(ctx, files, &inv.Notes); err != nil {
		return nil, err
	}
	markCopies(files)
	preferred := notTable
	for _, f := range files {
		preferred = max(preferred, f.rank)
	}
	if err := checkForeign(files, preferred); err != nil {
		return nil, err
	}
	var parts []*candidate
	for _, f := range files {
		switch {
		case f.byProduct:
			inv.ByProducts = append(inv.ByProducts, f.Name)
		case f.rank == notTable:
			inv.Unread = append(inv.Unread, Unread{f.Name, f.reason, f.rows})
		case f.rank < preferred:
			inv.Unread = append(inv.Unread, Unread{f.Name, otherFormat, f.rows})
		default:
			parts = append(parts, f)
		}
	}
	if parts == nil {
		return nil, inv.noTables()
	}
	inv.arrange(parts, l.conversion)
	inv.noteUnread()
	l.doubtNumbers(inv.Parts, &inv.Notes)
	l.doubtUnseenLogs(parts, &inv.Notes)
	if l.doubts != nil {
		const text = "%s; to read these files as they are, name them with a pattern: add /**/*%s to the path, in quotes"
		err := fmt.Errorf(text, strings.Join(l.doubts, "; "), path.Ext(inv.Parts[0].Name))
		return nil, &FormatError{Whole: true, err: err}
	}
	return inv, nil
}

// doubt records that the parts seem not to be the table that their writer meant. That is an error for a folder, which
// stands for the whole table. A pattern stands for the files that it matches, and only gets a warning.
func (l *Listing) doubt(notes *diag.Log, format string, args ...any) {
	if l.Pattern != "" || numerics.DoubtfulParts.In(l.Numerics) {
		notes.Warn(format, args...)
		return
	}
	l.doubts = append(l.doubts, fmt.Sprintf(format, args...))
}

// doubtAbsent is doubt for absent parts. A log may lack some: a later night learns late parts, and old ones expire.
func (l *Listing) doubtAbsent(notes *diag.Log, format string, args ...any) {
	if l.isLog {
		notes.Warn(format, args...)
		return
	}
	l.doubt(notes, format, args...)
}

// A candidate is a selected file, with what is known about it so far.
type candidate struct {
	Entry
	verdict
	logged     bool              // a log has given the verdict and the partitions
	partitions []partition       // outermost first
	schema     []string          // as in Part
	types      map[string]string // likewise
	unreadable error             // likewise
	manifest   bool              // it lists the parts of an export
}

// examineAll gives a verdict on the files that have none yet.
func (l *Listing) examineAll(ctx context.Context, files []*candidate) error {
	return requestEach(ctx, len(files), func(i int) (err error) {
		if f := files[i]; !f.logged && !f.manifest {
			f.verdict, err = l.examine(f.Entry)
		}
		return err
	})
}

// requestEach calls request concurrently for 0 to n-1, until one call fails.
func requestEach(ctx context.Context, n int, request func(i int) error) error {
	const requests = 16 // at once, which hides the latency of a bucket
	group, ctx := errgroup.WithContext(ctx)
	for first := range min(requests, n) {
		group.Go(func() error {
			for i := first; i < n && ctx.Err() == nil; i += requests {
				if err := request(i); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	return group.Wait()
}

// read passes the content of an entry to use. A failed read is an error, even if use takes it for invalid content.
func (l *Listing) read(name string, use func(io.Reader) error) error {
	file, err := l.Open(name)
	if err != nil {
		return err
	}
	defer file.Close() // only read from
	in := &watchedReader{in: file}
	err = use(in)
	if err := cmp.Or(in.failure, err); err != nil {
		return &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return nil
}

// A watchedReader keeps its first error other than io.EOF.
type watchedReader struct {
	in      io.Reader
	failure error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.in.Read(p)
	if err != io.EOF && w.failure == nil {
		w.failure = err
	}
	return n, err
}

// markCopies excludes a compressed file that has another form beside it. zstd, for one, keeps its input.
func markCopies(files []*candidate) {
	seen := map[string]bool{}
	for _, f := range files { // the plain file comes first
		plain := compressed.TrimExtension(f.Name)
		if f.rank == notTable || f.Size == 0 {
			continue
		}
		if seen[plain] {
			f.verdict = verdict{reason: compressedCopy, rows: true}
		}
		seen[plain] = true
	}
}

// noTables returns the error for a folder without parts.
func (inv *Inventory) noTables() error {
	inv.noteUnread()
	for _, n := range inv.Notes {
		if n.Warning || strings.Contains(n.Text, notInTransaction) {
			return fmt.Errorf("%w; %s", ErrNoTables, n.Text)
		}
	}
	return ErrNoTables
}

// noteUnread adds a note for each reason.
func (inv *Inventory) noteUnread() {
	var kinds []Unread
	names := map[Unread][]string{}
	for _, u := range inv.Unread {
		kind := Unread{Reason: u.Reason, Rows: u.Rows}
		if names[kind] == nil {
			kinds = append(kinds, kind)
		}
		names[kind] = append(names[kind], u.Name)
	}
	for _, kind := range kinds {
		text := fmt.Sprintf("files that are not read because %s: %s", kind.Reason, listFiles(names[kind]))
		inv.Notes = append(inv.Notes, diag.Note{Warning: kind.Rows, Text: text})
	}
}

// listFiles lists the first few names for a message. It does not truncate them, since parts often differ at their ends.
func listFiles(names []string) string {
	const most = 5
	var shown []string
	for _, name := range names[:min(len(names), most)] {
		shown = append(shown, printable(name))
	}
	if len(names) > most {
		shown = append(shown, fmt.Sprintf("… (%d in all)", len(names)))
	}
	return strings.Join(shown, ", ")
}

// printable escapes the control characters of a name.
func printable(name string) string {
	quoted := fmt.Sprintf("%q", name)
	return quoted[1 : len(quoted)-1]
}

// sortNaturally sorts by name, so that part-2 comes before part-10.
func sortNaturally[T any](all []T, name func(T) string) {
	keys := make(map[string]string, len(all))
	for _, v := range all {
		keys[name(v)] = padNumbers(name(v))
	}
	slices.SortFunc(all, func(a, b T) int {
		return cmp.Or(cmp.Compare(keys[name(a)], keys[name(b)]), cmp.Compare(name(a), name(b)))
	})
}

var digitRuns = regexp.MustCompile(`[0-9]+`)

func padNumbers(name string) string {
	return digitRuns.ReplaceAllStringFunc(name, func(n string) string { return fmt.Sprintf("%020s", n) })
}
