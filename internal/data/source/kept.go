package source

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"slices"

	reader "github.com/dlnode/dlnode/internal/data/table"
)

// Kept holds the files of a table open from one call of [Table.With] to the next, so that detecting a table and then
// encoding it parses them once. It is not safe for concurrent use. A nil Kept keeps nothing.
type Kept struct {
	format reader.Options      // with which the files were opened
	files  map[string]keptFile // by path
}

type keptFile struct {
	*reader.Table
	info    fs.FileInfo // from before it was opened
	partial bool        // some columns were not decoded
}

// NewKept returns an empty Kept. If it is not closed, the garbage collector closes its files.
func NewKept() *Kept {
	k := &Kept{files: map[string]keptFile{}}
	runtime.AddCleanup(k, func(files map[string]keptFile) { _ = closeAll(files) }, k.files) // they were only read from
	return k
}

// Close closes the files. k can be used again.
func (k *Kept) Close() error {
	if k == nil {
		return nil
	}
	return closeAll(k.files)
}

func closeAll(files map[string]keptFile) (err error) {
	for path, f := range files {
		err = errors.Join(err, f.Close())
		delete(files, path)
	}
	return err
}

// take removes a file from k and returns it, unless it has changed or is wanted in another format. Otherwise it calls
// open.
func (k *Kept) take(path string, format reader.Options, open func() (*reader.Table, error)) (keptFile, error) {
	var f keptFile
	var err error
	whole := format
	whole.Select = nil
	if k != nil && k.format != whole {
		k.format, err = whole, k.Close()
	}
	if k != nil {
		f.info, _ = os.Stat(path) // a member of a zip file has none, and open reports any other error
		old := k.files[path]
		delete(k.files, path)
		if old.Table != nil && isSameVersion(old.info, f.info) && old.serves(format) {
			return old, nil
		}
		if old.Table != nil {
			err = old.Close()
		}
	}
	if err == nil {
		f.Table, err = open()
	}
	f.partial = err == nil && f.skipsIn(format)
	return f, err
}

// skipsIn reports whether a format leaves some columns of the file unread.
func (f keptFile) skipsIn(format reader.Options) bool {
	return (f.Len() == 0 || f.Block(0) != nil) && slices.ContainsFunc(f.Columns(), format.Skips)
}

// serves reports whether the file has the rows and columns that it would have if it were opened again in a format.
func (f keptFile) serves(format reader.Options) bool {
	_, broken := f.Broken() // a column that is skipped now may be the cause
	return !f.partial && (broken == 0 || !f.skipsIn(format))
}

func isSameVersion(a, b fs.FileInfo) bool {
	return b != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// put keeps a file that take has returned, or closes it.
func (k *Kept) put(path string, f keptFile) error {
	if k == nil || f.info == nil || k.files[path].Table != nil {
		return f.Close()
	}
	k.files[path] = f
	return nil
}
