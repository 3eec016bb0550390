package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// With -sharing, a step is one microbatch. N threads that share it are compared with N independent runs of one thread at the same
// time. These compete for caches and memory as the threads do, but never wait for each other, so their sum is the most that sharing
// can reach. Both sides take turns, window by window.

// manyCores is the number of cores for which the table applies Amdahl's law.
const manyCores = 16

// share measures the selected nets and prints a table.
func (c *config) share(threads int) error {
	fmt.Printf("%s; %s; %s; one microbatch a step; samples/s, medians over the windows of %d turns of %.3gs\n\n",
		time.Now().Format(time.DateOnly), processor(), kernel.Name(), c.rounds, c.seconds)
	printHead(os.Stdout, "net", "batch", fmt.Sprintf("%d threads", threads), fmt.Sprintf("%d runs of 1 thread", threads), "ratio",
		"serial share", fmt.Sprintf("bound on %d cores", manyCores))
	for i := range nets {
		n := &nets[i]
		if !c.rows.MatchString(n.name + " " + n.about) {
			continue
		}
		var s sharing
		for range c.rounds {
			if err := s.round(n, threads, c.seconds); err != nil {
				return fmt.Errorf("%s: %w", n.about, err)
			}
		}
		serial := mean(s.serial)
		printCells(os.Stdout, []string{
			n.about, fmt.Sprint(n.batches[0]), samples(median(s.shared)), samples(median(s.apart)), quotients(s.shared, s.apart),
			fmt.Sprintf("%.1f %%", 100*serial), fmt.Sprintf("%.1f", 1/(serial+(1-serial)/manyCores)),
		})
	}
	return nil
}

// sharing is what was measured of a net.
type sharing struct {
	shared, apart []float64 // samples a second in each window: of the threads, and of all independent runs together
	serial        []float64 // for each turn, see serialShare
}

// round runs a turn of both sides.
func (s *sharing) round(n *net, threads int, seconds float64) error {
	var all []*process // the first one has the threads
	defer func() {
		for _, p := range all {
			p.kill()
		}
	}()
	t := n.turn(n.batches[0], threads, n.batches[0])
	t.Seconds, t.Pauses, t.CPUs = seconds, true, threads
	for range 1 + threads {
		p, err := (&side{name: "dlnode"}).start(t)
		if err != nil {
			return err
		}
		all, t.Threads = append(all, p), 1
	}
	for range t.Windows {
		if err := all[0].window(); err != nil {
			return err
		}
		if err := windowOf(all[1:]...); err != nil {
			return err
		}
	}
	apart := make([]float64, t.Windows)
	for i, p := range all {
		r, err := p.report()
		if err != nil {
			return err
		}
		if i == 0 {
			s.shared, s.serial = append(s.shared, r.Rates...), append(s.serial, r.Serial)
			continue
		}
		for k, rate := range r.Rates {
			apart[k] += rate
		}
	}
	s.apart = append(s.apart, apart...)
	return nil
}

// serialShare returns which share of the work in a profile is in no loop that threads share. Waiting is no work.
func serialShare(p *profile.Profile) float64 {
	var serial, all float64
	for _, s := range p.Sample {
		stack, cpu := stackOf(s)
		if partOf(stack) == waiting {
			continue
		}
		all += cpu
		if !slices.ContainsFunc(stack, func(f string) bool { return strings.HasSuffix(f, "/internal/compute/team.(*loop).work") }) {
			serial += cpu
		}
	}
	return serial / max(all, 1)
}
