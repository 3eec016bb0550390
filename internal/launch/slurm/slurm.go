// Package slurm reads what Slurm's environment variables say about this process.
package slurm

import (
	"cmp"
	"os"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Task describes a process and its share of an allocation. Outside Slurm it is zero.
type Task struct {
	InJob      bool
	Requeued   bool
	ArrayIndex string // "" outside a job array
	Tasks      int    // of the job step; 0 in a batch script or an interactive shell, which run once however many tasks there are
	OnHost     int    // tasks of the step on this host, at least 1
	CPUs       int    // 0 if unknown
	Memory     int64  // bytes; 0 if unknown

	LocalIndex int  // among the tasks on this host, from 0
	OwnsGPUs   bool // Slurm shows it only its own GPUs
}

// Read returns the Task of an environment.
func Read(getenv func(string) string) Task { return read(getenv, os.Getpid(), proc.HasTerminal) }

func read(getenv func(string) string, pid int, hasTerminal func() bool) Task {
	if getenv("SLURM_JOB_ID") == "" {
		return Task{}
	}
	number := func(name string) int { return count(getenv("SLURM_" + name)) }
	t := Task{
		InJob: true, Requeued: number("RESTART_COUNT") > 0, ArrayIndex: getenv("SLURM_ARRAY_TASK_ID"), Tasks: number("STEP_NUM_TASKS"),
		OnHost: max(1, countAt(getenv("SLURM_STEP_TASKS_PER_NODE"), number("NODEID"))),
	}
	// The shell of srun --pty has the variables of all tasks, but the other tasks have exited. A step that is started
	// from that shell inherits PTY_PORT, but not the terminal.
	if number("PTY_PORT") > 0 && number("TASK_PID") != pid && hasTerminal() {
		t.Tasks, t.OnHost = 0, 1
	}
	if all := number("CPUS_ON_NODE"); all > 0 {
		t.CPUs = max(1, all/t.OnHost)
	}
	if t.Tasks > 0 {
		t.CPUs = cmp.Or(number("CPUS_PER_TASK"), t.CPUs)
	}
	t.LocalIndex, t.OwnsGPUs = number("LOCALID")%t.OnHost, bindsGPUs(getenv)
	t.Memory = int64(cmp.Or(number("MEM_PER_NODE")/t.OnHost, number("MEM_PER_CPU")*t.CPUs)) << 20
	return t
}

// bindsGPUs reports whether Slurm shows each task only its own GPUs.
func bindsGPUs(getenv func(string) string) bool {
	binding := getenv("SLURM_GPU_BIND") + getenv("SLURM_TRES_BIND")
	if binding != "" {
		return !strings.HasSuffix(binding, "none")
	}
	return getenv("SLURM_GPUS_PER_TASK") != ""
}

// countAt returns element i of a list such as "2(x3),1", which stands for 2,2,2,1. It returns 0 if there is none.
func countAt(list string, i int) int {
	for item := range strings.SplitSeq(list, ",") {
		value, repeats, _ := strings.Cut(strings.TrimSuffix(item, ")"), "(x")
		if i -= max(1, count(repeats)); i < 0 {
			return count(value)
		}
	}
	return 0
}

// count returns 0 for a text that is not a count.
func count(text string) int {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0
	}
	return int(n)
}
