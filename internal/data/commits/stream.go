// Package commits reads the lists in which writers name the files that they have committed. A folder may also hold
// the files of failed attempts and of earlier writes, whose rows are not in the table.
package commits

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// StreamDir is the directory in which Spark's streaming sink lists the files of each batch.
const StreamDir = "_spark_metadata"

// compacted ends the name of a batch's list that also includes all earlier batches.
const compacted = ".compact"

// Batches returns those of the names in [StreamDir] that together list all files: the latest compacted list and the
// later ones, in order. It fails if one of them is absent.
func Batches(names []string) (needed []string, err error) {
	lists, last := map[int64]string{}, int64(-1)
	for _, name := range names {
		if batch, err := strconv.ParseInt(strings.TrimSuffix(name, compacted), 10, 64); err == nil {
			lists[batch], last = max(lists[batch], name), max(last, batch)
		}
	}
	for batch := last; batch >= 0; batch-- {
		name, ok := lists[batch]
		if !ok {
			return nil, fmt.Errorf("its log lacks batch %d (copy all of %s)", batch, StreamDir)
		}
		needed = append(needed, name)
		if strings.HasSuffix(name, compacted) {
			break
		}
	}
	slices.Reverse(needed)
	return needed, nil
}

// ReadBatch returns the paths in one of the [Batches]. They are absolute, and name the place where Spark wrote them.
func ReadBatch(in io.Reader) (paths []string, err error) {
	lines := bufio.NewScanner(in)
	if !lines.Scan() || lines.Text() != "v1" {
		return nil, cmp.Or(lines.Err(), errors.New(`it does not begin with the version "v1"`))
	}
	for lines.Scan() {
		path, err := addedPath(lines.Bytes())
		if err != nil {
			return nil, cmp.Or(lines.Err(), fmt.Errorf("line %d: %w", len(paths)+2, err))
		}
		paths = append(paths, path)
	}
	return paths, lines.Err()
}

// addedPath decodes a line of a batch, which stores its path as a URI.
func addedPath(line []byte) (string, error) {
	var entry struct{ Path, Action string }
	if err := json.Unmarshal(line, &entry); err != nil {
		return "", err
	}
	if entry.Action != "add" {
		return "", fmt.Errorf("unknown action %.40q", entry.Action)
	}
	return url.PathUnescape(entry.Path)
}
