package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Source passes a request to [Server.Answer] on another machine.
type Source func(ctx context.Context, name string, offset int64, length int) ([]byte, error)

// A Mirror copies blocks into a store. It is not safe for concurrent use.
type Mirror struct {
	Store *Store

	keptFrom  uint64 // all earlier batches are deleted
	copiedEnd uint64 // the end of the latest block that it has copied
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
	if number < m.copiedEnd { // the earlier copy may have been deleted because it was corrupt
		ask = askVerify
	}
	answer, err := from(ctx, fmt.Sprint(ask, number), 0, 0)
	if err != nil {
		return number, files.IgnoreMissing(err)
	}
	var e entry
	if json.Unmarshal(answer, &e) != nil || !e.Has(number) || e.KeepFrom > e.First || e.Bytes < 0 {
		return number, fmt.Errorf("the description of the block of batch %d is invalid", number)
	}
	own, err := m.Store.stat(e.First) // the source may share this store
	if errors.Is(err, fs.ErrNotExist) || err == nil && !own.Has(number) {
		if err := m.copyBlock(ctx, from, e); err != nil {
			return number, files.IgnoreMissing(err) // the writer has just deleted it
		}
		m.copiedEnd = max(m.copiedEnd, e.End)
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
	if e.Fault != "" {
		_, err = f.Write(encodeStandIn(e))
	} else if err = download(ctx, f, from, e); err == nil {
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
