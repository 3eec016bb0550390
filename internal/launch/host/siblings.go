package host

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// list describes d if it has orders, and otherwise the directories in d whose names have a prefix.
func (d Dir) list(ctx context.Context, prefix string) (all []Entry, err error) {
	if e, ok := d.describe(ctx); ok {
		return []Entry{e}, nil
	}
	children, err := os.ReadDir(string(d))
	for _, child := range children {
		if !strings.HasPrefix(child.Name(), prefix) {
			continue
		}
		if e, ok := Dir(d.path(child.Name())).describe(ctx); ok {
			e.Orders.Node = strings.TrimPrefix(child.Name(), DirName(e.Orders.ID, "")) // the orders may precede a TakeOver
			all = append(all, e)
		}
	}
	return all, files.IgnoreMissing(err)
}

// describe returns false for a directory that cannot be read. Its own client reports why, or is removing it.
func (d Dir) describe(ctx context.Context) (e Entry, ok bool) {
	o, err := d.orders()
	if o == nil || err != nil {
		return e, false
	}
	seen, stateErr := d.observe(ctx, o, noLines)
	saved, err := d.results(o, seen.State)
	return Entry{Orders: *o, Phase: seen.State.Phase, Active: seen.active, Saved: saved}, stateErr == nil && err == nil
}

// siblingsInterval is the time between two listings while a node trains. All hosts may share one file server.
const siblingsInterval = 5 * time.Second

// findSiblings returns the other directories of a run. o is the session's orders, or nil.
func (s *session) findSiblings(ctx context.Context, id string, o *Orders) ([]Sibling, error) {
	trains := o != nil && !o.Stop && !o.Hold
	if s.parent == "" || (trains && time.Since(s.listedAt) < siblingsInterval) {
		return s.siblings, nil
	}
	entries, err := s.parent.list(ctx, DirName(id, ""))
	s.siblings, s.listedAt = nil, time.Now()
	for _, e := range entries {
		if DirName(id, e.Orders.Node) != filepath.Base(string(s.Dir)) {
			s.siblings = append(s.siblings, Sibling{e.Orders.Node, e.Active, e.Saved})
		}
	}
	return s.siblings, err
}

// takeOver ends the node of a sibling, and renames its directory to that of the session. It does nothing if another
// client has been faster.
func (s *session) takeOver(ctx context.Context, t TakeOver) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listedAt = time.Time{}
	from := Dir(s.parent.path(DirName(t.ID, t.From)))
	o, err := from.ordersOf(t.ID)
	if o == nil || files.Exists(s.Dir.ordersFile()) {
		return err
	}
	lock, err := from.pause(ctx, o)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	defer lock.Close()
	former, err := files.ReadOptionalJSON[[]string](from.formerFile())
	if err != nil {
		return err
	}
	if err := files.WriteJSON(from.formerFile(), append(former, t.From)); err != nil {
		return err
	}
	return files.Rename(string(from), string(s.Dir))
}
