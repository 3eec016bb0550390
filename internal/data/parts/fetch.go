package parts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// fetched describes the records of a row group in a workspace.
type fetched struct {
	digest  record.Key
	version string // see [download.version]
	hasAll  bool   // all records are to be cached, not only the held-out ones

	isBorrowed bool // from another node, because the table could not be read
}

// fetch fills w.records with the records of a row group, or at least with the held-out ones. It takes them from the
// table if it can, and otherwise from another node.
func (s *Set) fetch(group int, held bool, w *workspace) (got fetched, err error) {
	g := &s.groups[group]
	got, rows := fetched{version: s.versionOf(group), hasAll: !held}, g.rows
	if held {
		rows = s.held[group]
	}
	copyFrom := func(l supply.Lender) (err error) {
		got.digest, err = s.copy(s.life, "rows", group, rows, w, l)
		return err
	}
	if s.table == nil {
		err = copyFrom(s.awaitPeers)
		return got, err
	}
	if held {
		if got.digest, err = s.borrow(s.life, group, w); err == nil {
			return got, nil
		}
	}
	if err := w.reserve(g.rows * s.recordSize); err != nil {
		return got, fmt.Errorf("%v: %w", g, err)
	}
	var downloaded *download
	err = s.guard.Do(s.life, &access.Request{What: g.String(), Borrow: copyFrom, Own: func() error {
		d, err := s.download(group, w)
		if err == nil {
			downloaded = d
		}
		return err
	}})
	if downloaded == nil {
		got.isBorrowed = true
		return got, err
	}
	w.records = w.records[:g.rows*s.recordSize] // a failed copy may have shortened them
	got.version = downloaded.version
	got.hasAll = !held || s.cache.hasRoom(int64(len(w.records))) // a validation must not evict the windows
	got.digest, err = s.decodeWithNeighbors(group, downloaded, w)
	return got, err
}

// removeBorrowed keeps later runs from taking the rows of other nodes for those of the table. They also lack a review.
func (s *Set) removeBorrowed() (err error) {
	for name := range s.borrowed.Range {
		err = errors.Join(err, files.IgnoreBusy(s.cache.remove(name.(string))))
	}
	return err
}

// awaitPeers is a [supply.Lender] that waits for an answer.
func (s *Set) awaitPeers(ctx context.Context, name string, off int64, dst []byte, check func(int) error) error {
	_, err := s.peers.Part(ctx, name, off, dst, check)
	return err
}

// patience is that of the set's [access.Guard].
func (s *Set) patience(err error) time.Duration {
	switch {
	case !source.IsFinal(err):
		return access.Forever
	case errors.Is(err, fs.ErrPermission) && urls.IsBucket(s.table.options.Path):
		return access.Minutes
	}
	return 0
}
