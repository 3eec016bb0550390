package training

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Threads compares N threads that share the one microbatch of a step with N independent runs of one thread at the same time. These compete
// for caches and memory as the threads do, but never wait for each other, so their sum is the most that sharing can reach.
var Threads = harness.Command[Sharing]{
	Name: "threads", Summary: "threads that share a microbatch beside independent runs of one thread",
	Flags: func(flags *flag.FlagSet) harness.Measure[Sharing] {
		var s schedule
		var threads int
		s.flags(flags)
		harness.Count(flags, &threads, "threads", 2, "`number` of threads")
		return func(ctx context.Context, env *harness.Env) (Sharing, error) { return s.share(ctx, env, threads) }
	},
}

// Sharing is the result of Threads.
type Sharing []SharingRow

// SharingRow is what was measured of a net.
type SharingRow struct {
	Title
	Shared, Apart []float64 // samples a second in each window: of the threads, and of all independent runs together
	Serial        float64   // mean of the turns; see serialShare
}

func (s *schedule) share(ctx context.Context, env *harness.Env, threads int) (rows Sharing, err error) {
	for i := range nets {
		n := &nets[i]
		r := SharingRow{Title: Title{n.about, n.batches[0], threads}}
		if !s.rows.MatchString(r.String()) {
			continue
		}
		harness.Progress("%v", r)
		on := func(threads int) []entry {
			return []entry{{&Side{Name: "dlnode"}, n.turn(r.Batch, threads, r.Batch, s.seconds)}}
		}
		for range s.rounds {
			reports, err := alternate(ctx, env, threads, [][]entry{on(threads), slices.Repeat(on(1), threads)})
			if err == nil {
				err = r.add(reports, s.rounds)
			}
			if err != nil {
				return rows, fmt.Errorf("%v: %w", r, err)
			}
		}
		rows = append(rows, r)
	}
	if len(rows) == 0 {
		return nil, errNoRows
	}
	return rows, nil
}

// add records one of so many rounds. The first report is that of the threads.
func (r *SharingRow) add(reports []report, rounds int) error {
	if i := slices.IndexFunc(reports, func(r report) bool { return r.err != nil }); i >= 0 {
		return reports[i].err
	}
	r.Serial += reports[0].Serial / float64(rounds)
	for w, shared := range reports[0].Rates {
		apart := 0.0
		for _, one := range reports[1:] {
			apart += one.Rates[w]
		}
		r.Shared, r.Apart = append(r.Shared, shared), append(r.Apart, apart)
	}
	return nil
}

// manyCores is the number of cores for which the table applies Amdahl's law.
const manyCores = 16

// Tables returns the samples a second of both sides.
func (rows Sharing) Tables() []*table.Table {
	if len(rows) == 0 {
		return nil
	}
	n := rows[0].Threads
	t := table.New("net", fmt.Sprint(n, " threads"), fmt.Sprint(n, " runs of 1 thread"), "ratio", "serial share", fmt.Sprint("bound on ", manyCores, " cores"))
	for _, r := range rows {
		t.Add(r.Net, rate(rig.Median(r.Shared)), rate(rig.Median(r.Apart)), table.Ratios(r.Shared, r.Apart),
			table.Fixed(100*r.Serial, 1)+" %", table.Fixed(1/(r.Serial+(1-r.Serial)/manyCores), 1))
	}
	return []*table.Table{t}
}
