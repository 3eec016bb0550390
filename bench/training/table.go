package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
)

// print writes the tables; where has the date and the machine.
func (c *config) print(w io.Writer, rows []*row, where string) {
	fmt.Fprintf(w, "%s; FMA peak %.0f GFLOP/s a core; medians of %d turns of %.3gs\n\n", where, c.peak, c.rounds, c.seconds)
	printSpeed(w, rows)
	printBeside(w, rows)
	printSpent(w, rows)
	printCost(w, rows)
}

// names returns the names of the peers, with their versions where they took part in a row.
func names(rows []*row) (names []string) {
	for _, r := range rows {
		for i, p := range r.peers {
			if i == len(names) {
				names = append(names, p.name)
			} else if p.missing == nil {
				names[i] = p.name
			}
		}
	}
	return names
}

// of returns a cell about a peer, "–" if it took no part.
func (s *side) of(cell func(*side) string) string {
	if s.missing != nil {
		return "–"
	}
	return cell(s)
}

// printSpeed writes samples a second, and below the table why a peer is missing.
func printSpeed(w io.Writer, rows []*row) {
	head := append([]string{"net", "batch", "threads", "microbatch", "dlnode"}, names(rows)...)
	printHead(w, append(head, "ratio", "middle half", "CPUs used", "switches")...)
	var notes []string
	for _, r := range rows {
		cells := append(r.title(), fmt.Sprint(r.turn.Micro), samples(median(r.ours.rates)))
		for _, p := range r.peers {
			cells = append(cells, p.of(func(p *side) string { return samples(median(p.rates)) }))
			if p.missing != nil && p.missing != errNoNet {
				notes = append(notes, fmt.Sprintf("* %s: %v", r.name(), p.missing))
			}
		}
		cells = append(cells, r.ratio()...)
		printCells(w, append(cells, r.busy(), r.settings()))
	}
	fmt.Fprintln(w)
	if len(notes) > 0 {
		fmt.Fprintln(w, "Failed:\n\n"+strings.Join(notes, "\n")+"\n")
	}
}

// printBeside writes dlnode's speed divided by that of each side of -beside, and the geometric mean over the rows.
func printBeside(w io.Writer, rows []*row) {
	for i, p := range rows[0].peers {
		if p.python != "" {
			continue
		}
		printHead(w, "net", "batch", "threads", "dlnode / "+p.name)
		var logs, n float64
		for _, r := range rows {
			if r.peers[i].missing == nil {
				logs, n = logs+math.Log(median(r.ratios[i])), n+1
				printCells(w, append(r.title(), fmt.Sprintf("%.2f", median(r.ratios[i]))))
			}
		}
		printCells(w, []string{"geometric mean", "", "", fmt.Sprintf("**%.2f**", math.Exp(logs/n))})
		fmt.Fprintln(w)
	}
}

// title returns the cells that name a row.
func (r *row) title() []string {
	return []string{r.net.about, fmt.Sprint(r.turn.Batch), fmt.Sprint(r.turn.Threads)}
}

// printSpent writes where the time of dlnode's steps went, and how close they come to the least time possible.
func printSpent(w io.Writer, rows []*row) {
	head := append([]string{"net", "batch", "threads", "ms a step"}, partNames[:]...)
	printHead(w, append(head, "GFLOP/s in products", "least ms a step", "speed, of the bound")...)
	for _, r := range rows {
		step := float64(r.turn.Batch) / median(r.ours.rates)
		cells := append(r.title(), milliseconds(step))
		for _, share := range r.spent {
			cells = append(cells, percent(share))
		}
		inProducts := r.spent[products] * step * float64(r.turn.Threads) // CPU seconds
		printCells(w, append(cells, fmt.Sprintf("%.0f", r.work.flops/inProducts/1e9), milliseconds(r.bound), "**"+percent(r.bound/step)+"**"))
	}
	fmt.Fprintln(w)
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }

func milliseconds(s float64) string { return fmt.Sprintf("%.3g", 1000*s) }

// ratio returns dlnode's speed divided by that of the fastest peer: the median of
// the windows, then the range of their middle half.
func (r *row) ratio() []string {
	i := r.peer()
	if i < 0 {
		return []string{"", ""}
	}
	x := slices.Sorted(slices.Values(r.ratios[i]))
	return []string{fmt.Sprintf("**%.2f**", median(x)), fmt.Sprintf("%.2f–%.2f", x[len(x)/4], x[len(x)-1-len(x)/4])}
}

// busy returns how many CPUs dlnode and the fastest peer used. Fewer than threads
// means that other processes were running, or that threads waited.
func (r *row) busy() string {
	cell := fmt.Sprintf("%.2f", median(r.ours.busy))
	if i := r.peer(); i >= 0 {
		cell += fmt.Sprintf(" / %.2f", median(r.peers[i].busy))
	}
	return cell
}

// printCost writes memory and the time to the first step.
func printCost(w io.Writer, rows []*row) {
	head := []string{"net", "batch", "threads", "samples MB"}
	for _, what := range []string{"MB", "first step s"} {
		for _, name := range append([]string{"dlnode"}, names(rows)...) {
			head = append(head, name+" "+what)
		}
	}
	printHead(w, head...)
	for _, r := range rows {
		cells := append(r.title(), megabytes(r.net.bytes(r.turn.Batch)))
		sides := append([]*side{r.ours}, r.peers...)
		for _, s := range sides {
			cells = append(cells, s.of(func(s *side) string { return megabytes(s.peak) }))
		}
		for _, s := range sides {
			cells = append(cells, s.of(func(s *side) string { return fmt.Sprintf("%.2f", median(s.firsts)) }))
		}
		printCells(w, cells)
	}
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.0f", float64(bytes)/1e6) }

// samples writes a rate with three digits or more.
func samples(rate float64) string {
	if rate < 100 {
		return fmt.Sprintf("%.1f", rate)
	}
	return fmt.Sprintf("%.0f", rate)
}

func printHead(w io.Writer, titles ...string) {
	printCells(w, titles)
	rule := make([]string, len(titles))
	for i := range rule {
		rule[i] = "--:"
	}
	rule[0] = "---"
	printCells(w, rule)
}

func printCells(w io.Writer, cells []string) { fmt.Fprintln(w, "| "+strings.Join(cells, " | ")+" |") }

// processor returns the name of the CPU.
func processor() string {
	info, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return runtime.GOARCH
	}
	_, after, _ := strings.Cut(string(info), "model name")
	name, _, _ := strings.Cut(after, "\n")
	return cmp.Or(strings.Trim(name, " \t:"), runtime.GOARCH)
}
