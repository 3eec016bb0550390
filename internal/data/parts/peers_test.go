package parts

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"testing"

	"github.com/dlnode/dlnode/internal/format/objects"
)

// A peer answers requests from a set, as another node does.
type peer struct{ *Set }

func (p peer) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	return len(dst), p.lend(ctx, name, off, dst, check)
}

// lend implements [Lender].
func (p peer) lend(ctx context.Context, name string, off int64, dst []byte, check func(int) error) error {
	if err := p.Answer(ctx, name, off, dst); err != nil {
		return err
	}
	return check(len(dst))
}

func TestANodeServesRowsWhileItReadsThroughASmallCache(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	c.CacheBytes = smallCache
	host, _ := newSet(t, c)
	c.Table, c.Peers = nil, peer{host}
	guest, _ := newSet(t, c)
	together(t, func(random *rand.Rand) error {
		ctx := t.Context()
		return errors.Join(checkRandomSamples(ctx, guest, random), checkRandomSamples(ctx, host, random))
	})
}

// Either node may have evicted the held-out records that the other asks for, which then reads its table.
func TestNodesBorrowFromEachOtherWhileTheyRead(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	c.CacheBytes = smallCache
	a, _ := newSet(t, c)
	b, _ := newSet(t, c)
	together(t, func(random *rand.Rand) error {
		own, other := a, b
		if random.IntN(2) == 0 {
			own, other = b, a
		}
		own.BorrowFrom(peer{other}.lend)
		if err := own.BorrowTestRows(t.Context()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return checkRandomSamples(t.Context(), own, random)
	})
}

func TestBorrowedTestRowsAreNotDownloaded(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	lender, _ := newSet(t, c)
	must(t, lender.LoadAll(t.Context()))
	store := holdRequests(c.Table)
	close(store.open)
	s, _ := newSet(t, c)
	s.BorrowFrom(peer{lender}.lend)
	together(t, func(random *rand.Rand) error {
		return errors.Join(checkSample(t.Context(), s.Test, random.IntN(s.Test.Len())), s.BorrowTestRows(t.Context()))
	})
	if n := store.requests.Load(); n > 0 {
		t.Errorf("%d requests to the table", n)
	}
}

// A refusingStore fails each request for a range.
type refusingStore struct {
	objects.Store
	err error
}

func (s refusingStore) Range(context.Context, string, int64, int64) (io.ReadCloser, string, error) {
	return nil, "", s.err
}

func TestANodeThatCannotReadItsTableGetsTheRowsFromAnother(t *testing.T) {
	t.Parallel()
	healthy, _ := newSet(t, logConfig(t))
	var failing []*Set
	for range 2 {
		c := logConfig(t)
		c.Table.store, c.CacheBytes = refusingStore{c.Table.store, errors.New("slow down")}, smallCache
		s, _ := newSet(t, c)
		failing = append(failing, s)
	}
	for i, s := range failing { // each asks the other first
		s.BorrowFrom(func(ctx context.Context, name string, off int64, dst []byte, check func(int) error) error {
			if err := (peer{failing[1-i]}).lend(ctx, name, off, dst, check); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return peer{healthy}.lend(ctx, name, off, dst, check)
		})
	}
	together(t, func(random *rand.Rand) error {
		return checkRandomSamples(t.Context(), failing[random.IntN(2)], random)
	})
}
