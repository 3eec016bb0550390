package training

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var (
	//go:embed peer.py
	torchScript string
	//go:embed peer_jax.py
	jaxScript string
)

// Side is one of the programs that are compared, and what it did in a row. Its slices are empty if it took no part.
type Side struct {
	Name    string    // of another framework: with its version, once it has run
	Python  string    // interpreter; "" for dlnode
	Failure string    // why its network could not be compiled
	Rates   []float64 // samples a second in each turn: the median of its windows
	Ratios  []float64 // in each window: dlnode's rate divided by that of this side
	Busy    []float64 // CPUs used in each turn
	Firsts  []float64 // in each turn: seconds from the start of the process to the end of its first step, without making the samples
	Peak    int64     // largest resident memory, in bytes

	script    string // for the interpreter
	switches  []string
	compile   bool   // with torch.compile
	program   string // of dlnode; "" is this program
	fit       bool   // dlnode runs train.Fit
	precision string // of dlnode's job
	absent    bool   // it doesn't have the row's net
}

// int8Side is the name of dlnode with precision: int8.
const int8Side = "dlnode int8"

// command returns the command that runs a turn.
func (s *Side) command(env *harness.Env, t turn) (c rig.Command, err error) {
	t.Switches, t.Compile, t.Fit, t.Precision = s.switches, s.compile, s.fit, s.precision
	arg, err := json.Marshal(t)
	if err != nil {
		return c, err
	}
	if s.Python != "" {
		c = harness.Python(s.Python, s.Name, s.script, string(arg))
		c.Env = append(harness.TorchEnv(t.Threads), "OMP_WAIT_POLICY=ACTIVE",
			"LD_LIBRARY_PATH=/usr/lib/x86_64-linux-gnu/openblas-openmp:"+os.Getenv("LD_LIBRARY_PATH"), // for Debian's torch
			"TORCHINDUCTOR_CACHE_DIR="+env.Path("inductor"))                                           // empty, so that the first step compiles
		return c, nil
	}
	c = rig.Command{Name: s.Name, Argv: []string{s.program, TurnFlag, string(arg)}, Env: []string{fmt.Sprint("GOMAXPROCS=", t.Threads), "TMPDIR=" + env.Dir}}
	if s.program == "" {
		c.Argv[0], err = os.Executable()
	}
	return c, err
}

// add records a turn of the side, beside that of dlnode.
func (s *Side) add(r, ours report) {
	if s.Python != "" {
		s.Name = r.Version
	}
	for w, rate := range r.Rates {
		s.Ratios = append(s.Ratios, ours.Rates[w]/rate)
	}
	s.Rates, s.Busy, s.Firsts = append(s.Rates, rig.Median(r.Rates)), append(s.Busy, r.Busy), append(s.Firsts, r.First-r.Data)
	s.Peak = max(s.Peak, r.Peak)
}
