package nodes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// train trains the job on the nodes of a row, and fills the row.
func (g *growth) train(ctx context.Context, r *Row) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp(g.Dir, fmt.Sprint(r.Scheme, "-", r.Nodes, "-"))
	if err != nil {
		return err
	}
	network, err := rig.NewNetwork(rig.NetworkConfig{Nodes: r.Nodes})
	if err != nil {
		return err
	}
	open := harness.Closers{network}
	defer open.Close(&err)
	began := time.Now()
	var nodes []*rig.Process
	for i := range r.Nodes {
		n := rig.Node{
			Name: nodeName(i), Dir: dir, Program: string(g.dlnode), Job: g.Path("job.yaml"), Place: network.Place(i), Expect: r.Nodes,
			Through: []string{"nice"}, // so that this process sees their progress in time
			Secret:  secret,
		}
		if i > 0 {
			n.Join = []string{network.Place(0).Gossip}
		}
		p, err := n.Start()
		if err != nil {
			return err
		}
		nodes, open = append(nodes, p), append(open, p)
	}
	if r.Nodes == 1 {
		return r.finish(ctx, nodes)
	}
	if err := r.sample(ctx, nodes); err != nil {
		return err
	}
	var victims []string
	killed := time.Now()
	for i := 0; i < r.Nodes; i += 4 { // the coordinator is one of them
		if _, err := nodes[i].Kill(); err != nil {
			return err
		}
		victims = append(victims, nodes[i].ID)
	}
	if err := r.finish(ctx, nodes); err != nil {
		return err
	}
	return r.read(dir, began, killed, victims)
}

// sample measures the costs of the updates from a quarter to a half of the run.
func (r *Row) sample(ctx context.Context, nodes []*rig.Process) error {
	var at [2]usage
	var version [2]uint64
	var when [2]time.Time
	for i, part := range [...]uint64{4, 2} {
		err := nodes[1].Await(ctx, func(o rig.Output) bool {
			version[i] = o.Progress.Transition
			return o.Progress.World == len(nodes) && o.Progress.Step > o.Progress.Steps/part && (i == 0 || version[1] > version[0])
		})
		if err != nil {
			return err
		}
		when[i] = time.Now()
		for _, p := range nodes {
			if err := at[i].add(p); err != nil {
				return err
			}
		}
	}
	updates := float64(version[1] - version[0])
	each := updates * float64(len(nodes))
	r.Update = time.Duration(float64(when[1].Sub(when[0])) / updates)
	r.CPU = time.Duration(float64(at[1].cpu-at[0].cpu) / each)
	r.Messages, r.Bytes = (at[1].writes-at[0].writes)/each, (at[1].bytes-at[0].bytes)/each
	return nil
}

// usage is what processes have used: CPU time, system calls that write to sockets and files, and bytes on their links.
type usage struct {
	cpu           time.Duration
	writes, bytes float64
}

func (u *usage) add(p *rig.Process) error {
	cpu, cpuErr := p.CPUTime()
	writes, writesErr := p.Counter("io", "syscw:", 0)
	bytes, bytesErr := p.Counter("net/dev", "eth0:", 8)
	u.cpu, u.writes, u.bytes = u.cpu+cpu, u.writes+writes, u.bytes+bytes
	return errors.Join(cpuErr, writesErr, bytesErr)
}

// finish waits until the nodes that were not killed have the same final model.
func (r *Row) finish(ctx context.Context, nodes []*rig.Process) error {
	for _, p := range nodes {
		if !p.Killed().IsZero() {
			continue
		}
		if err := p.Await(ctx, func(o rig.Output) bool { return o.Result != nil }); err != nil {
			return err
		}
		hash := p.Output().Result.ModelSHA256
		if hash == "" || r.Model != "" && hash != r.Model {
			return fmt.Errorf("%s has the model %q, the nodes before it have %q", p.ID, hash, r.Model)
		}
		r.Model = hash
	}
	return nil
}

// read takes the remaining figures from the journals.
func (r *Row) read(dir string, began, killed time.Time, victims []string) error {
	timeline, err := journal.ReadTimeline(dir)
	if err != nil {
		return err
	}
	healthy := map[string]bool{}
	for _, rec := range timeline.Records {
		switch {
		case rec.T == "step" && rec.World == r.Nodes && r.Form == 0:
			r.Form = rec.Time.Sub(began)
		case rec.EventKind() == report.EventLost:
			for name := range strings.SplitSeq(rec.About, ", ") {
				if rec.Time.Before(killed) || name != "the ring" && !slices.Contains(victims, name) {
					healthy[name] = true
				}
			}
		}
	}
	r.Lost = len(healthy)
	r.Pause, err = pauseAfter(timeline, killed, r.Nodes)
	return err
}
