// Command lora fine-tunes a published language model with LoRA adapters, in dlnode and in transformers with PEFT, and compares losses,
// speed and memory. With -gguf it compares text generation with llama.cpp instead, and with -kill one node with four, of which it kills one.
//
//	pip install torch transformers peft
//	cd bench && go run ./lora -python PYTHON DLNODE            # 50 steps of 8 chats on two threads
//	go run ./lora -gguf MODEL.gguf -llama-bench PATH DLNODE    # from convert_hf_to_gguf.py --outtype f32
//	go run ./lora -kill -steps 4 DLNODE                        # the SHA-256 of both models
//	go run ./lora -dir DIR                                     # only writes DIR/job.yaml and its chats, for ../cluster
//
// A step of 8 chats is too short to exchange exact gradients on 100 Mbit/s, so the scale model uses rounds of local steps:
//
//	go run ./lora -dir DIR -steps 256
//	sudo go run ./cluster -machines 4 -link 100mbit -updates 1 -duration 80s \
//		-set '{epochs: 3, sync: {virtual_workers: 4, local_steps: 50}}' DIR/job.yaml
//
// Both trainers start from the adapters that dlnode initializes and exports, and get the same batches. PyTorch pads a batch to its
// longest chat, as its usual collator does. The programs take turns, each in a new process.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// options holds the arguments.
type options struct {
	dlnode, python, llamaBench string
	model, gguf, dir           string
	steps, rounds, threads     int
	microbatch                 int
	recompute, kill            bool
}

func main() {
	var o options
	flag.StringVar(&o.python, "python", "python3", "`interpreter` with torch, transformers and peft")
	flag.StringVar(&o.llamaBench, "llama-bench", "llama-bench", "`program` of llama.cpp")
	flag.StringVar(&o.model, "model", "HuggingFaceTB/SmolLM2-135M-Instruct", "`name` of the model on the hub")
	flag.StringVar(&o.gguf, "gguf", "", "compare generation, with this `file` of the model in float32")
	flag.StringVar(&o.dir, "dir", "", "`directory` for the job and its runs, which is kept (default a temporary one)")
	flag.IntVar(&o.steps, "steps", 50, "number of steps, at least 3; the first two are not timed")
	flag.IntVar(&o.rounds, "rounds", 1, "number of turns of each program")
	flag.IntVar(&o.threads, "threads", 2, "number of threads")
	flag.IntVar(&o.microbatch, "microbatch", 2, "dlnode's microbatch size")
	flag.BoolVar(&o.recompute, "gradient-checkpointing", false, "recompute activations in both programs")
	flag.BoolVar(&o.kill, "kill", false, "compare the model of one node with that of four, of which one is killed")
	flag.Parse()
	o.dlnode = flag.Arg(0)
	if err := o.run(); err != nil {
		fmt.Fprintln(os.Stderr, "lora:", err)
		os.Exit(1)
	}
}

func (o *options) run() (err error) {
	switch {
	case o.steps <= warmup || o.rounds < 1 || o.dlnode == "" && o.dir == "":
		return errors.New("usage: lora [flags] DLNODE, with at least 3 steps and 1 round")
	case o.gguf != "":
		return o.compareGeneration()
	case o.dir == "":
		if o.dir, err = os.MkdirTemp("", "lora"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.dir)) }()
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return err
	}
	if err := o.writeJobs(); err != nil || o.dlnode == "" {
		return err
	}
	if o.kill {
		return o.compareWithKill()
	}
	return o.compareTraining()
}

func (o *options) path(name string) string { return filepath.Join(o.dir, name) }

// command returns a command that is limited to the chosen number of threads.
func (o *options) command(program string, args ...string) *exec.Cmd {
	cmd, n := exec.Command(program, args...), strconv.Itoa(o.threads)
	cmd.Env = append(os.Environ(), "GOMAXPROCS="+n, "OMP_NUM_THREADS="+n, "MKL_NUM_THREADS="+n)
	return cmd
}

// output runs a program and returns its standard output, and its peak resident memory in bytes.
func (o *options) output(program string, args ...string) (out []byte, peak float64, err error) {
	cmd := o.command(program, args...)
	if out, err = cmd.Output(); err != nil {
		if exit := new(exec.ExitError); errors.As(err, &exit) {
			err = fmt.Errorf("%w\n%s", err, exit.Stderr)
		}
		return nil, 0, fmt.Errorf("%s: %w", cmd, err)
	}
	return out, 1024 * float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss), nil
}

func median(x []float64) float64 { return slices.Sorted(slices.Values(x))[len(x)/2] }
