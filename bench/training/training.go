// Package training compares the training steps of a dlnode node with those of PyTorch, JAX and other builds of dlnode.
//
// Each of these is a side. A turn is a new process of a side that trains one net for some seconds: this program, or a Python that runs
// peer.py or peer_jax.py. The processes of a row exist at the same time, and train one after the other, window by window.
// Each process reports when its first step was complete, its speed in each window, and its memory. dlnode also reports where its time went.
//
// Each of dlnode's threads computes one microbatch. torch.compile needs a C++ compiler. All rows take about 40 minutes,
// mostly to start and compile the other frameworks.
package training

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/nn"
)

// Command is the benchmark of one process.
var Command = harness.Command[Result]{
	Name: "training", Summary: "training speed, memory and startup of one node beside PyTorch, JAX or another commit",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		c := &config{}
		c.rows = harness.Pattern(flags, "rows", "measure only the rows whose name, such as \"MNIST CNN, batch 128, 2 threads\", matches this `regexp`")
		harness.Count(flags, &c.rounds, "rounds", 2, "`number` of turns of each side")
		flags.Float64Var(&c.seconds, "seconds", 2, "measured `seconds` of a turn")
		harness.List(flags, &c.threads, "threads", "1,2", "`numbers` of threads", harness.Positive)
		flags.IntVar(&c.micro, "microbatch", 0, "dlnode's microbatch (default batch/threads)")
		harness.List(flags, &c.pythons, "python", "", "`interpreters` with torch", harness.Word)
		harness.List(flags, &c.switches, "switches", "fused,channels_last", "`settings` of PyTorch, which peer.py describes", harness.OneOf("fused", "channels_last", "no_onednn"))
		flags.BoolVar(&c.compile, "compile", true, "also run PyTorch with torch.compile, which needs a C++ compiler")
		harness.BFloat16Flag(flags, &c.bfloat16)
		flags.StringVar(&c.jax, "jax", "", "`interpreter` with jax and optax")
		harness.List(flags, &c.beside, "beside", "", "further `sides`: fit, which is train.Fit, int8, or the path of another build of this program", harness.Word)
		flags.StringVar(&c.profiles, "profile", "", "write a CPU profile of each row to this `directory`")
		return c.measure
	},
}

// config holds the flags of Command.
type config struct {
	rows              *regexp.Regexp
	rounds            int
	seconds           float64
	threads           []int
	micro             int
	pythons, switches []string
	compile, bfloat16 bool
	jax, profiles     string
	beside            []string
}

func (c *config) measure(ctx context.Context, env *harness.Env) (rows Result, err error) {
	for i := range nets {
		n := &nets[i]
		for _, batch := range n.batches {
			for _, threads := range c.threads {
				r := Row{Title: Title{n.about, batch, threads}, Sides: c.sides(n)}
				if !c.rows.MatchString(r.String()) {
					continue
				}
				harness.Progress("%v", r)
				t := n.turn(batch, threads, min(batch, cmp.Or(c.micro, max(1, batch/threads))), c.seconds)
				for round := range c.rounds {
					if err := c.round(ctx, env, &r, t, round); err != nil {
						return rows, fmt.Errorf("%v: %w", r, err)
					}
				}
				rows = append(rows, r)
			}
		}
	}
	if len(rows) == 0 {
		return nil, errors.New("-rows matches no row; see -help")
	}
	return rows, nil
}

// sides returns dlnode and all that it is compared with. All nets have the same sides, of which some may be absent.
func (c *config) sides(n *net) []*Side {
	all := []*Side{{Name: "dlnode"}}
	switches := slices.DeleteFunc(slices.Clone(c.switches), func(s string) bool { return s == "channels_last" && !n.conv })
	for _, python := range c.pythons {
		all = append(all, &Side{Name: "torch", Python: python, script: torchScript, switches: switches})
		if c.bfloat16 {
			all = append(all, &Side{Name: "torch bfloat16", Python: python, script: torchScript, switches: append(slices.Clip(switches), "bfloat16")})
		}
		if c.compile { // not for padded texts, since each length of a batch would be compiled
			all = append(all, &Side{Name: "torch compiled", Python: python, script: torchScript, switches: switches, compile: true, absent: n.length != nil})
		}
	}
	if c.jax != "" {
		all = append(all, &Side{Name: "jax", Python: c.jax, script: jaxScript, absent: n.onlyTorch})
	}
	for _, other := range c.beside {
		switch other {
		case "fit":
			all = append(all, &Side{Name: "train.Fit", fit: true})
		case nn.Int8:
			all = append(all, &Side{Name: int8Side, precision: other})
		default:
			all = append(all, &Side{Name: filepath.Base(other), program: other})
		}
	}
	return all
}

// round runs a turn of each side. A compiled network has one turn only, since its start takes longest.
func (c *config) round(ctx context.Context, env *harness.Env, r *Row, t turn, round int) error {
	var entries []entry
	for i, s := range r.Sides {
		e := entry{s, t}
		if i == 0 && round == 0 && c.profiles != "" {
			e.Profile = filepath.Join(c.profiles, fmt.Sprintf("%s-%d-%d.pprof", t.Net, t.Batch, t.Threads))
		}
		if !s.absent && (!s.compile || round == 0) {
			entries = append(entries, e)
		}
	}
	reports, err := alternate(ctx, env, t.Threads, entries)
	if err != nil {
		return err
	}
	ours := reports[0]
	for i, got := range reports {
		s := entries[i].side
		switch {
		case got.err != nil && s.compile: // not every network can be compiled everywhere
			s.Failure = got.err.Error()
		case got.err != nil:
			return got.err
		default:
			s.add(got, ours)
			harness.Progress("  round %d, %s: %s samples/s on %.2f CPUs", round+1, s.Name, rate(rig.Median(got.Rates)), got.Busy)
		}
	}
	for i, share := range ours.Spent {
		r.Spent[i] += share / float64(c.rounds)
	}
	return nil
}
