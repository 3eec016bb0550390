package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// row is one line of the tables.
type row struct {
	net     *net
	turn    turn
	ours    *side
	peers   []*side
	ratios  [][]float64 // for each peer and window: dlnode's rate divided by the peer's
	profile string
	work    work
	bound   float64        // the least seconds that a step needs, see work.bound
	spent   [parts]float64 // shares of dlnode's time, mean of the turns
}

func (c *config) row(n *net, batch, threads int) *row {
	micro := cmp.Or(c.micro, max(1, batch/threads))
	r := &row{net: n, ours: &side{name: "dlnode"}, turn: n.turn(batch, threads, min(micro, batch))}
	for _, python := range c.pythons {
		r.peers = append(r.peers, &side{name: python, python: python, script: torchScript})
		if c.compile {
			compiled := &side{name: python + " compiled", python: python, script: torchScript, compile: true}
			if n.length != nil { // each length of a batch would be compiled
				compiled.missing = errNoNet
			}
			r.peers = append(r.peers, compiled)
		}
	}
	for _, p := range []*side{{python: c.jax, script: jaxScript}, {python: c.keras, script: kerasScript}} {
		if p.python == "" {
			continue
		}
		p.name = p.python
		if n.onlyTorch {
			p.missing = errNoNet
		}
		r.peers = append(r.peers, p)
	}
	for _, other := range c.beside {
		s := &side{name: "train.Fit", fit: true}
		if other != "fit" {
			s = &side{name: filepath.Base(other), program: other}
		}
		if s.program != "" && n.length != nil {
			s.missing = errNoNet
		}
		r.peers = append(r.peers, s)
	}
	r.ratios = make([][]float64, len(r.peers))
	if c.profiles != "" {
		r.profile = filepath.Join(c.profiles, fmt.Sprintf("%s-%d-%d.pprof", n.name, batch, threads))
	}
	return r
}

func (r *row) name() string {
	s := "s"
	if r.turn.Threads == 1 {
		s = ""
	}
	return fmt.Sprintf("%s, batch %d, %d thread%s", r.net.about, r.turn.Batch, r.turn.Threads, s)
}

// measure prepares the peers, then runs the turns of all sides.
func (c *config) measure(r *row) error {
	progress("%s", r.name())
	var err error
	if r.work, err = workOf(r.net, &r.turn); err != nil {
		return err
	}
	r.bound = r.work.bound(c.peak*float64(r.turn.Threads), r.turn.Threads)
	if err := c.choose(r); err != nil {
		return err
	}
	for round := range c.rounds {
		if err := c.round(r, round); err != nil {
			return err
		}
	}
	return nil
}

// choose sets the switches of PyTorch.
func (c *config) choose(r *row) error {
	trial, fit := r.turn, r.net.fitting(c.switches)
	trial.Seconds = c.tune
	for i, p := range r.peers {
		switch {
		case p.script != torchScript:
		case c.tune == 0:
			p.switches = fit
		case p.compile:
			p.switches = r.peers[i-1].switches // compiling for each trial would take minutes
		default:
			if err := p.tune(trial, fit); err != nil {
				return err
			}
		}
	}
	return nil
}

// fitting returns the switches that can have an effect on the net.
func (n *net) fitting(switches []string) (fit []string) {
	for _, s := range switches {
		if n.conv || s != "channels_last" {
			fit = append(fit, s)
		}
	}
	return fit
}

// round runs a turn of each side. A compiled network has one turn only: its start takes longest.
func (c *config) round(r *row, round int) error {
	t := r.turn
	t.Seconds, t.Pauses = c.seconds, true
	var all []*process
	defer func() {
		for _, p := range all {
			p.kill()
		}
	}()
	for _, s := range append([]*side{r.ours}, r.peers...) {
		if s.missing != nil || s.compile && round > 0 {
			continue
		}
		own := t
		if s == r.ours && round == 0 {
			own.Profile = r.profile
		}
		p, err := s.start(own)
		if err != nil {
			return err
		}
		all = append(all, p)
	}
	for range t.Windows {
		for _, p := range all {
			if err := p.window(); err != nil {
				return err
			}
		}
	}
	return c.record(r, round, all)
}

// record adds the reports of a round to a row. The first process is dlnode's.
func (c *config) record(r *row, round int, all []*process) error {
	ours, err := all[0].report()
	if err != nil {
		return err
	}
	for i, share := range ours.Spent {
		r.spent[i] += share / float64(c.rounds)
	}
	line := fmt.Sprintf("  round %d: dlnode %.4g (%.2f CPUs)", round+1, r.ours.add(ours), ours.Busy)
	for _, p := range all[1:] {
		got, err := p.report()
		if err != nil && p.side.compile { // not every network can be compiled everywhere
			p.side.missing = err
			progress("  %v", err)
			continue
		}
		if err != nil {
			return err
		}
		ratios := &r.ratios[slices.Index(r.peers, p.side)]
		for w, rate := range got.Rates {
			*ratios = append(*ratios, ours.Rates[w]/rate)
		}
		rate := p.side.add(got)
		line += fmt.Sprintf(", %s %.4g (%.2f)", p.side.name, rate, got.Busy)
	}
	progress("%s", line)
	return nil
}

// peer returns the index of the fastest peer, beside which dlnode has the least ratio; -1 if there is none.
func (r *row) peer() int {
	fastest := -1
	for i, p := range r.peers {
		if p.missing == nil && p.python != "" && (fastest < 0 || median(r.ratios[i]) < median(r.ratios[fastest])) {
			fastest = i
		}
	}
	return fastest
}

// settings returns the switches of the fastest peer.
func (r *row) settings() string {
	i := r.peer()
	if i < 0 {
		return ""
	}
	return strings.Join(r.peers[i].switches, ", ")
}
