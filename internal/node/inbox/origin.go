package inbox

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// An origin reads the files of the writer: a Store, or a Source. It verifies nothing. It returns batches.ErrDeleted for
// a block that the writer no longer has.
type origin interface {
	// outlines returns consecutive blocks, of which the first has a batch. It returns none if that is not written soon.
	outlines(ctx context.Context, number uint64) ([]outline, error)
	// values fills the pieces.
	values(ctx context.Context, pieces []piece) error
	// program returns a program. It is empty if the writer lacks it.
	program(ctx context.Context, name batches.Hash) ([]byte, error)
}

// A piece is the memory for some bytes of a block.
type piece struct {
	block  uint64
	offset int64
	data   []byte
}

// An invalidError reports that what an origin has returned is corrupt, or does not suit the job.
type invalidError struct{ error }

func (o outline) invalid(cause error) error {
	return invalidError{fmt.Errorf("%s is invalid: %w", o.Path, cause)}
}

// decode verifies an outline. The batches of the result lack their programs.
func (o outline) decode(layout *batches.Layout) (*batches.Block, error) {
	block, err := batches.DecodeOutline(o.Data, layout)
	if err != nil {
		return nil, o.invalid(err)
	}
	if block.First != o.First {
		return nil, o.invalid(fmt.Errorf("it begins with batch %d", block.First))
	}
	return block, nil
}

// fill reads some parts, and adds them to their batches once they are verified.
func fill(ctx context.Context, from origin, parts []batches.Part) error {
	if _, isLocal := from.(*Store); isLocal { // each group is hashed while it is still in the cache of its core
		return inGroups(ctx, parts, func(lo, hi int) error {
			values, err := readParts(ctx, from, parts[lo:hi])
			if err != nil {
				return err
			}
			return verify(parts[lo:hi], values)
		})
	}
	values, err := readParts(ctx, from, parts)
	if err != nil {
		return err
	}
	return inGroups(ctx, parts, func(lo, hi int) error { return verify(parts[lo:hi], values[lo:hi]) })
}

// A goroutine pays for so many bytes. So many of them verify several gigabytes in a second.
const (
	groupBytes = 1 << 20
	mostGroups = 4
)

// inGroups divides parts into ranges, and calls work for several of them at a time.
func inGroups(ctx context.Context, parts []batches.Part, work func(lo, hi int) error) error {
	bounds, size := []int{0}, int64(0)
	for i, part := range parts {
		if size += part.Bytes(); size >= groupBytes || i == len(parts)-1 {
			bounds, size = append(bounds, i+1), 0
		}
	}
	groups := len(bounds) - 1
	return parallel.Workers(ctx, max(1, min(groups, mostGroups)), func(_ context.Context, rank int) (err error) {
		for i := rank; err == nil && i < groups; i += mostGroups {
			err = work(bounds[i], bounds[i+1])
		}
		return err
	})
}

// readParts returns the bytes of the extents of each part.
func readParts(ctx context.Context, from origin, parts []batches.Part) ([][][]byte, error) {
	var pieces []piece
	values := make([][][]byte, len(parts))
	for i, part := range parts {
		for _, e := range part.Extents() {
			data := make([]byte, e.Length)
			pieces, values[i] = append(pieces, piece{e.Block, e.Offset, data}), append(values[i], data)
		}
	}
	return values, from.values(ctx, pieces)
}

// verify adds the results of readParts to their batches, as far as they are intact.
func verify(parts []batches.Part, values [][][]byte) error {
	for i, part := range parts {
		if err := part.Fill(values[i]); err != nil {
			return invalidError{fmt.Errorf("the writer's batch %d is invalid: %w", part.Batch.Number, err)}
		}
	}
	return nil
}

// programs keeps the programs that batches have named, so that each is copied about once.
type programs struct {
	byName map[batches.Hash]string
	bytes  int   // of the programs in byName
	copied int64 // bytes of all programs that were ever added
}

// keptProgramBytes limits their memory, since a feed may have any number of programs.
const keptProgramBytes = 64 << 20

// complete gives its program to a batch of an outline.
func (p *programs) complete(ctx context.Context, from origin, o outline, b *batches.Batch) error {
	return b.SetProgram(func(name batches.Hash) (string, error) {
		if text, isKept := p.byName[name]; isKept {
			return text, nil
		}
		data, err := from.program(ctx, name)
		switch text := string(data); {
		case err != nil:
			return "", err
		case text == "":
			return "", o.invalid(fmt.Errorf("its program %x is missing", name))
		case batches.HashOfProgram(text) != name:
			return "", o.invalid(fmt.Errorf("its program %x does not match its hash", name))
		default:
			p.keep(name, text)
			return text, nil
		}
	})
}

// keep adds a program, in place of random others if there is no room.
func (p *programs) keep(name batches.Hash, text string) {
	if p.byName == nil {
		p.byName = map[batches.Hash]string{}
	}
	p.bytes += len(text)
	p.copied += int64(len(text))
	for other, otherText := range p.byName {
		if p.bytes <= keptProgramBytes {
			break
		}
		p.bytes -= len(otherText)
		delete(p.byName, other)
	}
	p.byName[name] = text
}
