package batches

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// In a block of version 2, a batch names its program by a hash. The program is a file beside the blocks, so it is
// written and copied once. The block ends with a list of all programs that it names, for those who only copy it.

// HashOfProgram returns the name of a program.
func HashOfProgram(text string) Hash { return sha256.Sum256([]byte(text)) }

// AppendPrograms ends a block of version 2 with the names of its programs.
func AppendPrograms(block []byte, names ...Hash) []byte {
	for _, name := range names {
		block = append(block, name[:]...)
	}
	return binary.LittleEndian.AppendUint32(block, uint32(len(names)))
}

// ErrInvalidList reports a block whose end is corrupt.
var ErrInvalidList = errors.New("it is truncated, or its list of programs is invalid")

// ListedPrograms returns the names at the end of a block of some size, and the offset at which its batches end.
func (h Header) ListedPrograms(block io.ReaderAt, size int64) (names []Hash, end int64, err error) {
	if !h.HasTensors {
		return nil, size, nil
	}
	var count [4]byte
	if _, err := block.ReadAt(count[:], size-int64(len(count))); err != nil {
		return nil, 0, err
	}
	n := int64(binary.LittleEndian.Uint32(count[:]))
	if end = size - int64(len(count)) - n*sha256.Size; end < int64(HeaderBytes) {
		return nil, 0, ErrInvalidList
	}
	names = make([]Hash, n)
	return names, end, binary.Read(io.NewSectionReader(block, end, n*sha256.Size), binary.LittleEndian, names)
}

// SetPrograms completes the labels of a block, given a function that returns the program with a name.
func (b *Block) SetPrograms(read func(name Hash) (string, error)) error {
	texts := map[Hash]string{}
	for _, name := range b.programs {
		text, err := read(name)
		if err != nil {
			return err
		}
		if HashOfProgram(text) != name {
			return fmt.Errorf("its program %x does not match its hash", name)
		}
		texts[name] = text
	}
	for _, batch := range b.batches {
		if batch.programHash != nil {
			batch.Program = texts[*batch.programHash]
		}
	}
	return nil
}

// listsProgramOf reports whether the block's list has the program that a batch names, if it names one.
func (b *Block) listsProgramOf(batch *Batch) bool {
	return batch.programHash == nil || slices.Contains(b.programs, *batch.programHash)
}
