package inbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A store gets the programs of a block before it gets the block, and keeps them for later blocks.

// The requests for a program. Each name is followed by its hash.
const (
	askProgramBytes = "program-bytes/" // returns its length as a decimal number
	askProgram      = "program/"       // returns a part of it
)

func (s *Store) programPath(name batches.Hash) string {
	return filepath.Join(s.dir, fmt.Sprintf("%x.program", name))
}

// readProgram returns a program. Its absence is no fs.ErrNotExist, since it will not arrive later.
func (s *Store) readProgram(name batches.Hash) (string, error) {
	text, err := files.ReadStored(s.programPath(name), program.MaxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("its program %x is missing", name)
	}
	return string(text), err
}

// answerProgram answers the requests for a program.
func (s *Store) answerProgram(ask, digits string, offset int64, length int) ([]byte, error) {
	var name batches.Hash
	if err := name.UnmarshalText([]byte(digits)); err != nil {
		return nil, err
	}
	if ask == askProgram {
		return pull.ReadPart(s.programPath(name), offset, length)
	}
	info, err := os.Lstat(s.programPath(name))
	if err != nil {
		return nil, err
	}
	return strconv.AppendInt(nil, info.Size(), 10), nil
}

// copyPrograms copies the programs of a downloaded block, unless the store has them intact. It stops at the first
// one that the source lacks or has corrupt: the block is then rejected when it is read.
func (m *Mirror) copyPrograms(ctx context.Context, from Source, block *os.File, e entry) error {
	names, _, err := e.ListedPrograms(block, e.Bytes)
	if err != nil && !errors.Is(err, batches.ErrInvalidList) {
		return fmt.Errorf("the block of batch %d: %w", e.First, err)
	}
	for _, name := range names {
		if text, err := m.Store.readProgram(name); err == nil && batches.HashOfProgram(text) == name {
			continue
		}
		text, err := downloadProgram(ctx, from, name)
		if err != nil || batches.HashOfProgram(string(text)) != name {
			return files.IgnoreMissing(err)
		}
		if err := files.Replace(m.Store.programPath(name), text); err != nil {
			return err
		}
	}
	return nil
}

func downloadProgram(ctx context.Context, from Source, name batches.Hash) (text []byte, err error) {
	answer, err := from(ctx, fmt.Sprintf("%s%x", askProgramBytes, name), 0, 0)
	if err != nil {
		return nil, err
	}
	size, err := strconv.Atoi(string(answer))
	if err != nil {
		return nil, fmt.Errorf("the length of the program %x is invalid", name)
	}
	size = min(size, program.MaxFileBytes) // a longer file is corrupt, and so is its beginning
	for offset := 0; offset < size; offset += partBytes {
		part, err := from(ctx, fmt.Sprintf("%s%x", askProgram, name), int64(offset), min(partBytes, size-offset))
		if err != nil {
			return nil, err
		}
		text = append(text, part...)
	}
	return text, nil
}
