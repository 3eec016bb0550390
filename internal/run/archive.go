package run

import (
	"archive/tar"
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// WriteArchive writes a run as a tar archive for other people, even while its node trains. The archive has the newest
// checkpoint, the files that this checkpoint needs, [rundir.Dir.History] without the secrets of URLs, and the scores
// without their examples.
func WriteArchive(w io.Writer, dir rundir.Dir) error {
	if err := dir.CheckCheckpoints(); err != nil {
		return err
	}
	newest, store := NewestRun(dir.Checkpoints())
	if newest == nil {
		return StateError{fmt.Errorf("%s is not a run directory with checkpoints", dir)}
	}
	if err := store.Verify(newest.Newest.Path); err != nil {
		return StateError{err}
	}
	paths, err := filesOfCheckpoints(dir.Checkpoints(), newest.Newest.Path, store.Path(newest.ID, 0))
	if err != nil {
		return err
	}
	root, history := filepath.Clean(string(dir)), dir.History()
	var opened []archivedFile // open all files before writing any, since the node may remove the checkpoint meanwhile
	defer func() {
		for _, f := range opened {
			_ = f.Close() // it was only read
		}
	}()
	for _, path := range append(paths, history...) {
		if !isArchived(root, path) {
			continue
		}
		f, err := files.OpenStored(path)
		if err != nil {
			return err
		}
		isText := slices.Contains(history, path) && filepath.Ext(path) != ".png"
		opened = append(opened, archivedFile{f, path, isText})
	}
	archive := tar.NewWriter(w)
	for _, f := range opened {
		if err := addFile(archive, root, f); err != nil {
			return err
		}
	}
	if isArchived(root, dir.Scores()) {
		if err := addScores(archive, dir); err != nil {
			return err
		}
	}
	return archive.Close()
}

func addScores(archive *tar.Writer, dir rundir.Dir) error {
	card, err := scorecard.Read(string(dir))
	if card == nil {
		return err
	}
	encoded, err := json.MarshalIndent(card.WithoutExamples(), "", "  ")
	if err != nil {
		return err
	}
	text := urls.HideSecrets(string(encoded)) + "\n"
	header := tar.Header{Name: filepath.Base(dir.Scores()), Size: int64(len(text)), Mode: 0o644}
	header.ModTime = time.Now().Truncate(time.Second)
	if err := archive.WriteHeader(&header); err != nil {
		return err
	}
	_, err = io.WriteString(archive, text)
	return err
}

// filesOfCheckpoints returns the files of some checkpoints in a store, and those of its ledger and its shared bases.
func filesOfCheckpoints(store string, checkpoints ...string) ([]string, error) {
	bases, err := fs.Glob(os.DirFS(store), "base-*")
	if err != nil {
		return nil, err
	}
	dirs := slices.Compact(checkpoints)
	for _, base := range bases {
		if rundir.IsInStore(base) { // the disk of moved checkpoints may hold other files
			dirs = append(dirs, filepath.Join(store, base))
		}
	}
	paths := []string{filepath.Join(store, ledger.Name)}
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if files.IgnoreMissing(err) != nil { // only some runs keep their initial state
			return nil, err
		}
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), ".") {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths, nil
}

// An archivedFile is an open file of a run.
type archivedFile struct {
	*os.File
	path   string // in the run; the file has another name if this path is a link
	isText bool   // it may have URLs
}

// isArchived reports whether a path in a run is a regular file, or a link to a file outside the run that it may read.
// A link within the run could lead to a file that the archive omits.
func isArchived(root, path string) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) // opening the file reports the error
	}
	if info.Mode().Type() != fs.ModeSymlink {
		return info.Mode().IsRegular()
	}
	root, errRoot := files.Resolve(root)
	target, errTarget := files.Resolve(path)
	if errRoot != nil || errTarget != nil { // the link leads to nothing
		return false
	}
	return !strings.HasPrefix(target, root+string(filepath.Separator)) && files.CheckStored(path) == nil
}

// addFile adds a file below root with the size that it has now; a journal may grow.
func addFile(archive *tar.Writer, root string, f archivedFile) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	name, err := filepath.Rel(root, f.path)
	if err != nil {
		return err
	}
	content := func(w io.Writer) (int64, error) { return io.Copy(w, io.NewSectionReader(f, 0, info.Size())) }
	size := info.Size()
	if f.isText { // its size is known only after a first pass
		content = func(w io.Writer) (int64, error) {
			return copyWithoutSecrets(w, io.NewSectionReader(f, 0, info.Size()))
		}
		if size, err = content(io.Discard); err != nil {
			return fmt.Errorf("%s: %w", f.path, err)
		}
	}
	header := tar.Header{Name: filepath.ToSlash(name), Size: size, Mode: 0o644}
	header.ModTime = info.ModTime().Truncate(time.Second)
	if err := archive.WriteHeader(&header); err != nil {
		return err
	}
	_, err = content(archive)
	return err
}

// copyWithoutSecrets is like io.Copy for lines of text, but hides the secrets of the URLs in them.
func copyWithoutSecrets(w io.Writer, r io.Reader) (written int64, err error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, files.MaxJSON)
	lines.Split(linesWithEnds)
	for lines.Scan() {
		n, err := io.WriteString(w, urls.HideSecrets(lines.Text()))
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, lines.Err()
}

// linesWithEnds is like bufio.ScanLines, but keeps the line breaks.
func linesWithEnds(data []byte, atEOF bool) (advance int, line []byte, _ error) {
	advance, _, err := bufio.ScanLines(data, atEOF)
	if advance == 0 {
		return 0, nil, err
	}
	return advance, data[:advance], err
}
