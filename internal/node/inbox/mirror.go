package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// The requests that a store answers. Each name is followed by the number of a batch.
const (
	askFind  = "find/"  // describes the block that has the batch
	askAwait = "await/" // likewise, but waits for that block for at most longestAwait
	askBlock = "block/" // returns a part of the block that begins with the batch
)

const (
	longestAwait = 100 * time.Millisecond
	partBytes    = 4 << 20
)

// A Source passes a request to [Store.Answer] on another machine.
type Source func(ctx context.Context, name string, offset int64, length int) ([]byte, error)

// Answer answers the request of a mirror. The error wraps fs.ErrNotExist if the store lacks the batch.
func (s *Store) Answer(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
	kind, digits, _ := strings.Cut(name, "/")
	isPart := 0 <= length && length <= partBytes
	if ask := kind + "/"; isPart && (ask == askProgram || ask == askProgramBytes) {
		return s.answerProgram(ask, digits, offset, length)
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || !isPart {
		return nil, fmt.Errorf("invalid request for %d bytes of %q of the feed", length, name)
	}
	var found entry
	switch kind + "/" {
	case askBlock:
		return pull.ReadPart(s.path(number), offset, length)
	case askFind:
		found, err = s.find(number)
	case askAwait:
		ctx, cancel := context.WithTimeout(ctx, longestAwait)
		defer cancel()
		found, err = s.await(ctx, number)
	default:
		err = fmt.Errorf("invalid request for %q of the feed", name)
	}
	if corrupt, ok := errors.AsType[*corruptError](err); ok && corrupt.path == s.path(number) {
		// Nobody knows where a block with a corrupt header ends. It is copied as an empty file, which is corrupt too.
		found, err = entry{Header: batches.Header{First: number, End: number + 1}}, nil
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(found)
}

// AnswerDurably is Answer for the writer's store. No block leaves that before it is on the disk. After a power failure,
// the writer could otherwise give new batches the numbers of batches that other machines have trained on.
func (s *Store) AnswerDurably(ctx context.Context, name string, offset int64, length int) ([]byte, error) {
	digits, isBlock := strings.CutPrefix(name, askBlock)
	if first, err := strconv.ParseUint(digits, 10, 64); isBlock && err == nil && offset == 0 {
		f, err := files.OpenStoredFile(s.path(first), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(f.Sync(), f.Close(), files.SyncDir(s.dir)); err != nil {
			return nil, err
		}
	}
	return s.Answer(ctx, name, offset, length)
}

// A Mirror copies blocks into a store. It is not safe for concurrent use.
//
// It also copies a block that is corrupt, or whose programs are. The node that needs the block then fails with the
// cause, as on the writer's machine. If the copy failed instead, that node would wait forever.
type Mirror struct {
	Store *Store

	keptFrom uint64 // all earlier batches are deleted
}

// CopyNext copies the first block after a batch that the store lacks, waiting a moment for it. It returns the batch
// with which to continue. That is unchanged if the source lacks the block too.
func (m *Mirror) CopyNext(ctx context.Context, from Source, number uint64) (next uint64, err error) {
	return m.copyNext(ctx, from, askAwait, number)
}

func (m *Mirror) copyNext(ctx context.Context, from Source, ask string, number uint64) (next uint64, err error) {
	if number, err = m.Store.firstMissing(number); err != nil {
		return number, err
	}
	answer, err := from(ctx, fmt.Sprint(ask, number), 0, 0)
	if err != nil {
		return number, files.IgnoreMissing(err)
	}
	var e entry
	if json.Unmarshal(answer, &e) != nil || !e.Has(number) || e.KeepFrom > e.First || e.Bytes < 0 {
		return number, fmt.Errorf("the description of the block of batch %d is invalid", number)
	}
	if _, err := m.Store.stat(e.First); errors.Is(err, fs.ErrNotExist) { // the source may share this store
		if err := m.copyBlock(ctx, from, e); err != nil {
			return number, files.IgnoreMissing(err) // the writer has just deleted it
		}
	}
	if e.KeepFrom > m.keptFrom {
		m.keptFrom = e.KeepFrom
		return e.End, files.IgnoreBusy(m.Store.release(e.KeepFrom))
	}
	return e.End, nil
}

// copyBlock stores a block. It need not be durable, since the source keeps it.
func (m *Mirror) copyBlock(ctx context.Context, from Source, e entry) (err error) {
	if err := os.MkdirAll(m.Store.dir, 0o700); err != nil {
		return err
	}
	if free, isKnown := disk.Free(m.Store.dir); isKnown && e.Bytes > free {
		return fmt.Errorf("a block of the feed has %d MB, but %s has room for %d", e.Bytes/1e6, m.Store.dir, free/1e6)
	}
	path := m.Store.path(e.First)
	temp, release, err := files.TempUnswept(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := files.OpenStoredFile(temp, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err = download(ctx, f, from, e); err == nil {
		err = m.copyPrograms(ctx, from, f, e)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if !m.Store.hasCopies() {
		if err := files.Replace(m.Store.copiesMark(), nil); err != nil {
			return err
		}
	}
	defer m.Store.added.Send()
	return files.Rename(temp, path)
}

func download(ctx context.Context, to io.Writer, from Source, e entry) error {
	for offset := int64(0); offset < e.Bytes; offset += partBytes {
		length := int(min(partBytes, e.Bytes-offset))
		part, err := from(ctx, fmt.Sprint(askBlock, e.First), offset, length)
		if err != nil {
			return err
		}
		if header, _ := batches.DecodeHeader(part); len(part) != length || offset == 0 && header != e.Header {
			return fmt.Errorf("the block of batch %d differs from its description", e.First)
		}
		if _, err := to.Write(part); err != nil {
			return err
		}
	}
	return nil
}
