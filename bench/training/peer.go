package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

//go:embed peer.py
var torchScript string

//go:embed peer_jax.py
var jaxScript string

//go:embed peer_keras.py
var kerasScript string

// allSwitches are settings that may make PyTorch faster; peer.py describes them.
var allSwitches = []string{"fused", "channels_last", "no_onednn"}

// side is one of the programs that are compared.
type side struct {
	name     string
	python   string   // interpreter; "" for dlnode
	script   string   // for the interpreter
	program  string   // of dlnode; "" is this program
	fit      bool     // dlnode runs train.Fit
	prefix   []string // of the command line, such as ip netns exec NAME
	switches []string
	compile  bool  // with torch.compile
	missing  error // why the side takes no part; errNoNet if its script doesn't have the network

	rates  []float64 // of each turn: the median of its windows
	busy   []float64 // CPUs used in each turn
	firsts []float64 // seconds from the start of a process to the end of its first step, without Data
	data   []float64
	peak   int64
}

var errNoNet = errors.New("not in its script")

// play runs a turn in a new process.
func (s *side) play(t turn) (*report, error) {
	p, err := s.start(t)
	if err != nil {
		return nil, err
	}
	return p.report()
}

// exception is the line of a Python traceback that says what went wrong; hints may follow it.
var exception = regexp.MustCompile(`(?m)^[\w.]+(Error|Exception|Failure|Interrupt)\b.*$`)

// reason returns the most informative line of a program's error output.
func reason(text string) string {
	if all := exception.FindAllString(text, -1); len(all) > 0 {
		return all[len(all)-1]
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

func (s *side) command(t *turn) (*exec.Cmd, error) {
	t.Switches, t.Compile, t.Fit = s.switches, s.compile, s.fit
	arg, err := json.Marshal(t)
	if err != nil {
		return nil, err
	}
	if s.python == "" {
		program := s.program
		if program == "" {
			if program, err = os.Executable(); err != nil {
				return nil, err
			}
		}
		argv := append(slices.Clone(s.prefix), program, "-child", string(arg))
		cmd := exec.Command(argv[0], argv[1:]...)
		procs := t.Threads
		if len(s.prefix) > 0 && !t.alone() { // a node that is alone does this itself
			procs++ // as dlnode run does on a machine of its own, so that the network is served while all threads compute
		}
		cmd.Env = append(os.Environ(), "GOMAXPROCS="+strconv.Itoa(procs))
		return cmd, nil
	}
	argv := append(slices.Clone(s.prefix), s.python, "-W", "ignore", "-c", s.script, string(arg))
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = slices.Concat(os.Environ(), tuned(t.Threads), t.environment())
	return cmd, nil
}

// tuned returns the environment in which PyTorch is fastest: malloc keeps freed
// memory and uses huge pages, threads wait actively, and Debian's torch loads the
// OpenBLAS with OpenMP threads.
func tuned(threads int) []string {
	n := strconv.Itoa(threads)
	return []string{
		"GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=4294967296:" +
			"glibc.malloc.trim_threshold=8589934592:glibc.malloc.top_pad=268435456",
		"OMP_NUM_THREADS=" + n, "OPENBLAS_NUM_THREADS=" + n, "MKL_NUM_THREADS=" + n,
		"OMP_WAIT_POLICY=ACTIVE",
		"LD_LIBRARY_PATH=/usr/lib/x86_64-linux-gnu/openblas-openmp:" + os.Getenv("LD_LIBRARY_PATH"),
	}
}

// add records a turn and returns its rate.
func (s *side) add(r *report) float64 {
	if s.python != "" {
		s.name = r.Version
	}
	rate := median(r.Rates)
	s.rates, s.busy = append(s.rates, rate), append(s.busy, r.Busy)
	s.firsts = append(s.firsts, r.First-r.Data)
	s.data = append(s.data, r.Data)
	s.peak = max(s.peak, r.Peak)
	return rate
}

// noticeable is the least speedup for which a switch is kept.
const noticeable = 1.02

// tune tries switches one after another and keeps those that make the side faster.
func (s *side) tune(t turn, switches []string) error {
	r, err := s.play(t)
	if err != nil {
		return err
	}
	s.name = r.Version
	best := median(r.Rates)
	for _, word := range switches {
		kept := s.switches
		s.switches = append(slices.Clone(kept), word)
		r, err := s.play(t)
		if err != nil {
			progress("  %s cannot use %s: %v", s.name, word, err)
			s.switches = kept
			continue
		}
		rate := median(r.Rates)
		progress("  %s with %s: %.4g samples/s, before %.4g", s.name, word, rate, best)
		if rate < noticeable*best {
			s.switches = kept
			continue
		}
		best = rate
	}
	return nil
}

func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// median returns the median of x without changing x.
func median(x []float64) float64 {
	x = slices.Sorted(slices.Values(x))
	return (x[(len(x)-1)/2] + x[len(x)/2]) / 2
}
