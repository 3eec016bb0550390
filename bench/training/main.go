// Command training compares the training steps of a dlnode node with PyTorch, JAX and
// Keras, and prints tables in Markdown:
//
//	cd bench && go run ./training -python /usr/bin/python3 -jax /tmp/venv/bin/python
//	cd bench && go run ./training -processes 2 -python /usr/bin/python3 -rows mnistcnn
//	cd bench && go run ./training -sharing 2
//
// A turn is a new process that trains one net for some seconds: this program, or a
// Python that runs peer.py, peer_jax.py or peer_keras.py. The processes of a row are there at the
// same time, and train one after the other, window by window. Each
// process reports when its first step was complete, its speed in each window, and its
// memory. dlnode also reports where its time went, for the table of spent.go and bound.go.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// config holds the flags.
type config struct {
	rows     *regexp.Regexp
	pythons  []string // with torch
	jax      string   // interpreter with jax; "" for none
	keras    string   // interpreter with tensorflow; "" for none
	programs bool     // print one table with a line for each program
	beside   []string // other builds of this program, or "fit"
	switches []string
	compile  bool
	threads  []int
	rounds   int
	seconds  float64
	tune     float64 // seconds that a switch is tried for; 0: all are used
	micro    int     // 0: a thread's share of the batch
	peak     float64 // GFLOP/s of one core; 0: measured
	profiles string  // directory
}

// turn describes the work of one process.
type turn struct {
	Net      string   `json:"net"`
	Batch    int      `json:"batch"`
	Threads  int      `json:"threads"`
	Micro    int      `json:"micro,omitempty"`    // microbatch, for dlnode
	Switches []string `json:"switches,omitempty"` // for PyTorch
	Compile  bool     `json:"compile,omitempty"`  // with torch.compile
	Samples  int      `json:"samples"`            // in memory
	WarmUp   int      `json:"warm_up"`            // steps before the first window
	Seconds  float64  `json:"seconds"`            // of all windows
	Windows  int      `json:"windows"`
	Steps    int      `json:"steps,omitempty"`   // of each window; 0: as many as fill its time
	Lengths  []int    `json:"lengths,omitempty"` // tokens of each sample; nil: there is no padding
	Fit      bool     `json:"fit,omitempty"`     // dlnode runs train.Fit instead of a node
	Pauses   bool     `json:"pauses,omitempty"`  // the process stops before each window; see process
	Profile  string   `json:"profile,omitempty"` // file for a CPU profile of the windows
	CPUs     int      `json:"-"`                 // that the process is bound to with Pauses; 0: as many as it has threads
	party
}

// report is what a process prints at the end of its turn.
type report struct {
	Version string    `json:"version"`
	First   float64   `json:"first"` // end of the first step, in seconds since 1970
	Data    float64   `json:"data"`  // seconds spent making random samples
	Rates   []float64 `json:"rates"` // samples a second, for each window
	Busy    float64   `json:"busy"`  // CPUs used, mean over the windows
	Peak    int64     `json:"peak"`  // largest resident memory, in bytes

	Spent  [parts]float64 `json:"spent"`  // shares of the threads' time in the windows, of dlnode alone
	Serial float64        `json:"serial"` // share of the work that is in no loop which threads share, of dlnode alone
}

func main() {
	var c config
	var pythons, switches, threads, rows string
	var processes, batch, sharing int
	var plain, places string
	child := flag.String("child", "", "run the turn given as JSON, and print its report")
	flag.StringVar(&rows, "rows", "", "measure only rows whose name \"NET, batch N, T threads\" matches this `regexp`; with -processes or -sharing, only nets whose name does")
	flag.StringVar(&pythons, "python", "python3", "interpreters with torch, separated by commas; empty for none")
	flag.StringVar(&c.jax, "jax", "", "`interpreter` with jax and optax; empty for none")
	flag.StringVar(&c.keras, "keras", "", "`interpreter` with tensorflow and keras; empty for none")
	flag.Func("beside", "also compare dlnode with `fit`, which is train.Fit, or with the path of another build of this program; repeatable", func(s string) error {
		c.beside = append(c.beside, s)
		return nil
	})
	flag.BoolVar(&c.programs, "programs", false, "print the table of docs/reference/comparison.md instead")
	flag.StringVar(&switches, "switches", "fused,channels_last", "settings of PyTorch: "+strings.Join(allSwitches, ", "))
	flag.BoolVar(&c.compile, "compile", true, "also run PyTorch with torch.compile, which needs a C++ compiler")
	flag.StringVar(&threads, "threads", "1,2", "numbers of threads")
	flag.IntVar(&c.rounds, "rounds", 2, "turns for each side; a compiled PyTorch has one")
	flag.Float64Var(&c.seconds, "seconds", 2, "measured `seconds` of a turn")
	flag.Float64Var(&c.tune, "tune", 0, "try each switch for so many `seconds` and keep those that make PyTorch faster; 0 uses all")
	flag.IntVar(&c.micro, "microbatch", 0, "dlnode's microbatch; 0 is batch/threads")
	flag.Float64Var(&c.peak, "peak", 0, "peak GFLOP/s of one core; 0 measures it")
	flag.IntVar(&processes, "processes", 0, "compare one process with `N` processes of one thread each")
	flag.IntVar(&sharing, "sharing", 0, "compare `N` threads that share one microbatch a step with N independent runs of one thread")
	flag.StringVar(&plain, "plain", "", "with -processes: compare with this `program`, built with plain sums by ../exactness, instead of PyTorch")
	flag.StringVar(&places, "places", "", "with -processes: where each process runs, `COMMAND=ADDRESS,...`, such as \"ip netns exec a=10.0.0.1\"")
	flag.IntVar(&batch, "batch", 128, "with -processes: the global batch")
	flag.StringVar(&c.profiles, "profile", "", "write a CPU profile of each row to this `directory`")
	flag.Parse()
	err := start(&c, *child, rows, pythons, switches, threads)
	switch {
	case err != nil || *child != "":
	case sharing > 0:
		err = c.share(sharing)
	case processes > 0:
		err = c.scale(processes, batch, plain, places)
	default:
		err = c.run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "training:", err)
		os.Exit(1)
	}
}

func start(c *config, child, rows, pythons, switches, threads string) (err error) {
	if child != "" {
		return runTurn(child)
	}
	if c.rows, err = regexp.Compile(rows); err != nil {
		return fmt.Errorf("-rows: %w", err)
	}
	for word := range words(threads) {
		n := 0
		if _, err := fmt.Sscan(word, &n); err != nil || n < 1 {
			return fmt.Errorf("-threads: %q is not a number of threads", word)
		}
		c.threads = append(c.threads, n)
	}
	for word := range words(pythons) {
		c.pythons = append(c.pythons, word)
	}
	for word := range words(switches) {
		c.switches = append(c.switches, word)
	}
	return nil
}

// words yields the parts of a list between commas.
func words(list string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for word := range strings.SplitSeq(list, ",") {
			if word != "" && !yield(word) {
				return
			}
		}
	}
}

func runTurn(child string) error {
	var t turn
	if err := json.Unmarshal([]byte(child), &t); err != nil {
		return fmt.Errorf("-child: %w", err)
	}
	r, err := train1(&t)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func (c *config) run() error {
	if len(c.all()) == 0 {
		return fmt.Errorf("-rows %q matches no row; rows have names such as %q", c.rows, c.row(&nets[0], nets[0].batches[0], 1).name())
	}
	if c.peak == 0 {
		c.peak = measurePeak()
	}
	cache, err := os.MkdirTemp("", "bench-training-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(cache)
	if err := os.Setenv("TORCHINDUCTOR_CACHE_DIR", cache); err != nil { // empty, so that the first process of a row compiles
		return err
	}
	var sizes map[string]int64
	if c.programs {
		if sizes, err = c.installed(); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	where := fmt.Sprintf("%s; %s; %s", time.Now().Format(time.DateOnly), processor(), runtime.Version())
	var done []*row
	for _, r := range c.all() {
		err := c.measure(r)
		if ctx.Err() != nil {
			if len(done) == 0 {
				return errors.New("interrupted before the first row was complete")
			}
			progress("interrupted: the tables have the rows before %s", r.name())
			break
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r.name(), err)
		}
		done = append(done, r)
	}
	if c.programs {
		printPrograms(os.Stdout, done, sizes, where)
		return nil
	}
	c.print(os.Stdout, done, where)
	return nil
}

// all returns the rows that the flags select.
func (c *config) all() (rows []*row) {
	for i := range nets {
		for _, batch := range nets[i].batches {
			for _, threads := range c.threads {
				if r := c.row(&nets[i], batch, threads); c.rows.MatchString(r.name()) {
					rows = append(rows, r)
				}
			}
		}
	}
	return rows
}
