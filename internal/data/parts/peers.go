package parts

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// Nodes ask each other for records by a name and the position of the first. The answer is the digest of the row group,
// and then the records. The name is "rows/GROUP" if the other node is to load the row group, and "cached/GROUP" if not.
// A description of the row group follows, for messages.

// Peers reads from other nodes, as dataset.Source does. It waits until one of them answers.
type Peers interface {
	Part(ctx context.Context, name string, off int64, dst []byte, check func(n int) error) (int, error)
}

// BorrowFrom implements [supply.Cache].
func (s *Set) BorrowFrom(l supply.Lender) { s.guard.BorrowFrom(l) }

// BorrowTestRows implements [supply.Cache].
func (s *Set) BorrowTestRows(ctx context.Context) (missing error) {
	var w workspace
	for i := 0; s.Test != nil && i < len(s.Test.stretches); i++ {
		at := s.Test.stretches[i]
		if !s.isHeld(at) || s.cached(at) != "" {
			continue
		}
		digest, err := s.borrow(ctx, at.group, &w)
		if err != nil {
			missing = fs.ErrNotExist
		} else if err := s.cache.put(s.fileOf(at.group, true), digest, w.records); err != nil {
			return err
		}
	}
	return missing
}

// borrow fills w.records with the held-out records of a row group, if another node has them in its cache.
func (s *Set) borrow(ctx context.Context, group int, w *workspace) (record.Key, error) {
	lender := s.guard.Lender()
	if lender == nil {
		return 0, fs.ErrNotExist
	}
	return s.copy(ctx, "cached", group, s.held[group], w, lender)
}

// copy fills w.records with the first rows of a row group.
func (s *Set) copy(
	ctx context.Context, kind string, group, rows int, w *workspace, get supply.Lender,
) (record.Key, error) {
	const requestBytes, nameBytes = 1 << 20, 200
	if err := w.reserve(rows * s.recordSize); err != nil {
		return 0, err
	}
	name := fmt.Sprintf("%s/%d (%v)", kind, group, &s.groups[group])
	name = strings.ToValidUTF8(name[:min(len(name), nameBytes)], "")
	perRequest := max(1, requestBytes/s.recordSize)
	memory := make([]byte, digestSize+min(rows, perRequest)*s.recordSize)
	var digest record.Key
	for position := 0; position < rows; position += perRequest {
		at := stretch{n: min(perRequest, rows-position), group: group, position: position}
		answer := memory[:digestSize+at.n*s.recordSize]
		err := get(ctx, name, int64(position), answer, func(n int) error {
			if n != len(answer) {
				return fmt.Errorf("%d of %d bytes", n, len(answer))
			}
			return s.verify(at, answer[digestSize:], record.Key(binary.LittleEndian.Uint64(answer)))
		})
		if err != nil {
			return 0, err
		}
		sent := record.Key(binary.LittleEndian.Uint64(answer))
		if digest != 0 && sent != digest {
			return 0, s.Changed(group)
		}
		digest = sent
		copy(w.records[position*s.recordSize:], answer[digestSize:])
		s.work.Add(1)
	}
	return digest, nil
}

// Answer fills dst with the answer to another node's request. The error is fs.ErrNotExist if this node has none.
func (s *Set) Answer(ctx context.Context, name string, position int64, dst []byte) error {
	kind, rest, _ := strings.Cut(name, "/")
	at := stretch{n: (len(dst) - digestSize) / s.recordSize, position: int(position)}
	if _, err := fmt.Sscanf(rest, "%d", &at.group); err != nil || at.group < 0 || at.group >= len(s.groups) {
		return fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	fits := position >= 0 && position+int64(at.n) <= int64(s.groups[at.group].rows)
	if at.n < 1 || len(dst) != digestSize+at.n*s.recordSize || !fits {
		return fmt.Errorf("%s: invalid request for %d bytes from position %d", name, len(dst), position)
	}
	runs, records := []run{{stretch: at}}, dst[digestSize:]
	digest, err := s.readCached(at, runs, records)
	if err != nil && kind == "rows" && s.table != nil {
		err = s.guard.Serve(ctx, func(ctx context.Context) (err error) {
			defer s.expect(at)()
			digest, err = s.read(ctx, at, runs, records)
			return err
		})
		if broken, ok := errors.AsType[PartError](err); ok {
			s.unserved.CompareAndSwap(nil, &broken)
		}
	}
	binary.LittleEndian.PutUint64(dst, uint64(digest))
	return err
}
