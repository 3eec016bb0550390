package cluster

import (
	"context"
	"embed"
	"flag"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
)

// netFiles has networks of ../training as job files.
//
//go:embed nets
var netFiles embed.FS

var netTitles = map[string]string{"mlp": "MLP", "widemlp": "wide MLP", "mnistcnn": "MNIST CNN", "lstm": "LSTM", "characters": "character model"}

// netFields are what all networks share. Only two nodes in the mode sync have sync.
const netFields = `
batch: {global: 128, microbatch: 64}
sync: {virtual_workers: 2, local_steps: 50}
`

// TwoNodes compares two unscaled nodes of one thread with one node without sync, for several networks and links.
var TwoNodes = harness.Command[Speedups]{
	Name: "two-nodes", Summary: "two real nodes on a limited link beside one node, for five networks (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Speedups] {
		p := &pair{changes: setFlag(flags)}
		p.bench.flags(flags)
		harness.List(flags, &p.nets, "nets", "mlp,widemlp,mnistcnn,lstm,characters", "`networks`", harness.OneOf(slices.Sorted(maps.Keys(netTitles))...))
		harness.List(flags, &p.modes, "modes", "sync,standby", "`modes`: sync; without sync, standby or exact, in which both nodes train", harness.OneOf("sync", "standby", "exact"))
		harness.List(flags, &p.links, "links", "1gbit,100mbit", "`rates` of the link", func(s string) (r rate, err error) { err = r.Set(s); return r, err })
		return p.all
	},
}

// Speedups is the result of TwoNodes.
type Speedups struct {
	Nets []string // titles
	Rows []SpeedupRow
}

// SpeedupRow has a cell for each network, on one link and in one mode.
type SpeedupRow struct {
	Name  string
	Cells []Speedup
}

// Speedup is the time of a step on one node and on two.
type Speedup struct {
	Times
	Choice *Choice // nil unless a node may go on standby
}

// Tables returns the speedups, and below them the times of a step.
func (s Speedups) Tables() []*table.Table {
	head := append([]string{"link, mode"}, s.Nets...)
	speedups, steps := table.New(head...), table.New(head...)
	steps.Above = "A step on one node and on two"
	for _, r := range s.Rows {
		speedups.Add(r.Name)
		steps.Add(r.Name)
		for _, c := range r.Cells {
			cell := table.Fixed(c.Speedup(), 2)
			if c.Choice != nil {
				cell += fmt.Sprintf(" (%v)", c.Choice)
			}
			speedups.Extend(cell)
			steps.Extend(short(c.One) + ", " + short(c.Cluster))
		}
	}
	return []*table.Table{speedups, steps}
}

// pair holds the flags of TwoNodes.
type pair struct {
	bench
	nets, modes []string
	links       []rate
	changes     jobFile
}

func (p *pair) all(ctx context.Context, env *harness.Env) (s Speedups, err error) {
	if err := p.prepare(ctx, env); err != nil {
		return s, err
	}
	for _, net := range p.nets {
		s.Nets = append(s.Nets, netTitles[net])
	}
	for _, mode := range p.modes {
		for _, link := range p.links {
			row := SpeedupRow{Name: fmt.Sprintf("%v, %s", link, mode)}
			for _, net := range p.nets {
				harness.Progress("%s, %s", net, row.Name)
				cell, err := p.cell(ctx, model{machines: 2, cores: 1, slow: 1, link: link}, net, mode)
				if err != nil {
					return s, fmt.Errorf("%s, %s: %w", net, row.Name, err)
				}
				row.Cells = append(row.Cells, cell)
			}
			s.Rows = append(s.Rows, row)
		}
	}
	return s, nil
}

// cell measures one node and then two, since this computer's speed may change from minute to minute.
func (p *pair) cell(ctx context.Context, m model, net, mode string) (Speedup, error) {
	text, err := netFiles.ReadFile("nets/" + net + ".yaml")
	if err != nil {
		return Speedup{}, err
	}
	f := jobFile{}
	if err := f.Set(string(text) + netFields); err != nil {
		return Speedup{}, err
	}
	if maps.Copy(f, p.changes); mode != "sync" {
		f = f.without("sync")
	}
	if _, err := f.task(ctx); err != nil {
		return Speedup{}, err
	}
	one, err := p.alone(ctx, m, f)
	if err != nil {
		return Speedup{}, err
	}
	if mode == "standby" {
		c, err := p.standby(ctx, m, f)
		return Speedup{Times{one.step, c.Step}, &c}, err
	}
	two, err := p.measure(ctx, trial{model: m, job: f}, warmUpCluster, 0)
	return Speedup{Times: Times{one.step, two.step}}, err
}
