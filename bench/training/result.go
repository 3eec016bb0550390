package training

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Result is the result of Command.
type Result []Row

// Title names a row.
type Title struct {
	Net            string
	Batch, Threads int
}

func (t Title) String() string {
	if t.Threads == 1 {
		return fmt.Sprintf("%s, batch %d, 1 thread", t.Net, t.Batch)
	}
	return fmt.Sprintf("%s, batch %d, %d threads", t.Net, t.Batch, t.Threads)
}

// Row is what all sides did with one net, batch size and number of threads.
type Row struct {
	Title
	Sides []*Side        // dlnode is the first
	Spent [parts]float64 // shares of dlnode's time, mean of the turns
}

// Tables returns the speeds, the ratios to each side, where dlnode's time went, and what the sides needed besides time.
func (rows Result) Tables() []*table.Table {
	if len(rows) == 0 {
		return nil
	}
	return []*table.Table{
		rows.Speed(), rows.ratios(), rows.spent(),
		rows.bySide("CPUs used; fewer than threads means that other processes were running, or that threads waited", func(s *Side) string {
			return table.Fixed(rig.Median(s.Busy), 2)
		}),
		rows.bySide("Peak memory in MB, with the samples", func(s *Side) string { return table.Fixed(float64(s.Peak)/1e6, 0) }),
		rows.bySide("Seconds to the end of the first step", func(s *Side) string { return table.Fixed(rig.Median(s.Firsts), 2) }),
	}
}

// bySide returns a table with a column for each side.
func (rows Result) bySide(title string, cell func(*Side) string) *table.Table {
	t := table.New("net", "batch", "threads")
	t.Above = title
	for _, s := range rows[0].Sides {
		t.Head = append(t.Head, s.Name)
	}
	for _, r := range rows {
		t.Add(r.Net, r.Batch, r.Threads)
		for _, s := range r.Sides {
			if len(s.Rates) == 0 {
				t.Extend("–")
			} else {
				t.Extend(cell(s))
			}
		}
	}
	return t
}

// Speed returns the samples a second, and dlnode's ratios to the fastest other framework. Below the table is why a side has failed.
func (rows Result) Speed() *table.Table {
	t := rows.bySide("Samples per second:", func(s *Side) string { return rate(rig.Median(s.Rates)) })
	for ours, s := range rows[0].Sides {
		if ours > 0 && s.Name != int8Side {
			continue
		}
		t.Head = append(t.Head, strings.Replace(s.Name, "dlnode", "ratio", 1))
		for i, r := range rows {
			if ratio := r.lead(r.Sides[ours]); !math.IsInf(ratio, 1) {
				t.Rows[i] = append(t.Rows[i], table.Bold(table.Fixed(ratio, 2)))
			}
		}
	}
	for _, r := range rows {
		for _, s := range r.Sides {
			if s.Failure != "" {
				t.Below += fmt.Sprintf("%v: %s\n\n", r, s.Failure)
			}
		}
	}
	return t
}

// lead returns the speed of a side divided by that of the fastest other framework: the median of the windows. It is +Inf without any.
func (r Row) lead(ours *Side) float64 {
	least := math.Inf(1)
	for _, s := range r.Sides {
		if ratios := slices.Clone(s.Ratios); s.Python != "" && len(ratios) > 0 {
			for w := range ratios {
				ratios[w] /= ours.Ratios[w]
			}
			least = min(least, rig.Median(ratios))
		}
	}
	return least
}

// ratios returns dlnode's speed divided by that of each side, and the geometric mean over the rows.
func (rows Result) ratios() *table.Table {
	t := rows.bySide("dlnode's speed divided by that of each side: the median of the windows, and their middle half", func(s *Side) string {
		return fmt.Sprintf("%.3f (%.2f–%.2f)", rig.Median(s.Ratios), rig.Quantile(s.Ratios, 0.25), rig.Quantile(s.Ratios, 0.75))
	})
	t.Add("geometric mean", "", "")
	for i := range rows[0].Sides {
		var logs, n float64
		for _, r := range rows {
			if ratios := r.Sides[i].Ratios; len(ratios) > 0 {
				logs, n = logs+math.Log(rig.Median(ratios)), n+1
			}
		}
		if n == 0 {
			t.Extend("–")
		} else {
			t.Extend(table.Bold(table.Fixed(math.Exp(logs/n), 3)))
		}
	}
	return t
}

func (rows Result) spent() *table.Table {
	t := table.New(append([]string{"net", "batch", "threads", "ms a step"}, partNames[:]...)...)
	t.Above = "Where the time of dlnode's threads went"
	for _, r := range rows {
		t.Add(r.Net, r.Batch, r.Threads, fmt.Sprintf("%.4g", 1000*float64(r.Batch)/rig.Median(r.Sides[0].Rates)))
		for _, share := range r.Spent {
			t.Extend(table.Percent(share))
		}
	}
	return t
}

// rate formats samples a second with three digits or more.
func rate(samples float64) string {
	if samples < 100 {
		return table.Fixed(samples, 1)
	}
	return table.Fixed(samples, 0)
}
