package parts

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// A Probe is what another machine needs in order to check that it can read a table in a bucket.
type Probe struct {
	Address string // as in Options.Path
	Part    Part   // any of the table
}

// Probe returns the probe of a set that is read from a bucket. It returns nil for other sets, and if s is nil.
func (s *Set) Probe() *Probe {
	if s == nil || s.table == nil || !urls.IsBucket(s.table.options.Path) {
		return nil
	}
	first := slices.IndexFunc(s.groups, func(g group) bool { return g.part.Split == split.Train })
	return &Probe{Address: s.table.options.Path, Part: *s.groups[first].part}
}

// Check lists the part of the probe and reads its footer, which takes the same permissions as reading the table. It
// repeats no request. Only o.Bucket is used.
func (p Probe) Check(ctx context.Context, o Options) error {
	o.Path = p.Address
	at, err := o.location().Root()
	if err != nil {
		return err
	}
	if _, err := at.Store.Objects(ctx, p.Part.Name); err != nil {
		return err
	}
	t := &Table{options: o, store: at.Store, footers: map[string]*footer{}}
	if _, err = t.readFooter(ctx, &p.Part); errors.As(err, new(PartError)) {
		return errors.New(t.pathOf(&p.Part) + " is absent or different there, so the endpoint may be another service")
	}
	return err
}
