package batches

import "crypto/sha256"

// In a block of version 2, a batch names its program by a hash. The program is a file beside the blocks, so it is
// written once.

// HashOfProgram returns the name of a program.
func HashOfProgram(text string) Hash { return sha256.Sum256([]byte(text)) }

// SetPrograms completes the labels of a block, given a function that returns the verified program with a name.
func (b *Block) SetPrograms(read func(name Hash) (string, error)) error {
	for _, batch := range b.batches {
		if err := batch.SetProgram(read); err != nil {
			return err
		}
	}
	return nil
}

// SetProgram is like [Block.SetPrograms], for one batch.
func (b *Batch) SetProgram(read func(name Hash) (string, error)) (err error) {
	if b.programHash != nil {
		b.Program, err = read(*b.programHash)
	}
	return err
}
