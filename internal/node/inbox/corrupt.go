package inbox

import (
	"bytes"
	"fmt"
	"io/fs"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A block is verified when it is read, and not when it is copied. It counts as corrupt if one of its programs is
// corrupt or missing.
//
// A corrupt copy is deleted. A Mirror that copies a block again makes the source verify it first, so a source with a
// corrupt copy deletes that too. The block then comes from another source, and in the end from the writer.
//
// If the writer's own block is corrupt, its Server answers with the error. The Mirror stores a stand-in: a block that
// has this error in place of its batches. So each node that needs the block fails as on the writer's machine, instead
// of waiting forever.

// A faultError reports that a block of the writer is corrupt.
type faultError struct {
	path string // of that block, or of its stand-in
	text string
}

func (e *faultError) Error() string { return e.text }

// reject returns the error for a corrupt block. That is a *faultError in the writer's store. Any other store deletes
// the block, and the error then wraps fs.ErrNotExist.
func (s *Store) reject(first uint64, cause error) error {
	path := s.path(first)
	text := fmt.Sprintf("%s is invalid: %v", path, cause)
	if !s.hasCopies() {
		return &faultError{path, text}
	}
	if err := files.IgnoreMissing(files.Remove(path)); err != nil {
		return fmt.Errorf("%s, and cannot be deleted: %w", text, err)
	}
	s.rejected.Store(&text)
	return fmt.Errorf("%s, so it was deleted: %w", text, fs.ErrNotExist)
}

// standInMark follows the header of a stand-in, where any other block has a hash.
const standInMark = "the block of the writer is corrupt\n"

func encodeStandIn(e entry) []byte {
	e.HasTensors = false // it has no list of programs
	return append(e.Encode(), standInMark+e.Fault...)
}

// decodeStandIn returns the error in a block, if that is a stand-in.
func decodeStandIn(block []byte) (fault string, isStandIn bool) {
	text, isStandIn := bytes.CutPrefix(block[min(len(block), batches.HeaderBytes):], []byte(standInMark))
	if !isStandIn {
		return "", false
	}
	return string(text), true
}
