package slurm

import (
	"strings"
	"testing"
)

func TestATaskGetsItsShareOfTheHost(t *testing.T) {
	const step = "JOB_ID=1 STEP_NUM_TASKS=7 STEP_TASKS_PER_NODE=2(x3),1 CPUS_ON_NODE=8 "
	for variables, want := range map[string]Task{
		"CPUS_ON_NODE=8": {},
		"JOB_ID=1 NTASKS=4 CPUS_PER_TASK=2 CPUS_ON_NODE=8": {InJob: true, OnHost: 1, CPUs: 8},
		"JOB_ID=1 ARRAY_TASK_ID=0 RESTART_COUNT=2":         {InJob: true, OnHost: 1, ArrayIndex: "0", Requeued: true},
		step + "NODEID=2 MEM_PER_NODE=4096":                {InJob: true, Tasks: 7, OnHost: 2, CPUs: 4, Memory: 2 << 30},
		step + "NODEID=3 MEM_PER_NODE=0":                   {InJob: true, Tasks: 7, OnHost: 1, CPUs: 8},
		step + "NODEID=0 CPUS_PER_TASK=3 MEM_PER_CPU=1024": {InJob: true, Tasks: 7, OnHost: 2, CPUs: 3, Memory: 3 << 30},
	} {
		if got := Read(environment(variables)); got != want {
			t.Errorf("%s: got %+v, want %+v", variables, got, want)
		}
	}
}

func TestATaskKnowsWhetherItsGPUsAreItsOwn(t *testing.T) {
	for variables, want := range map[string]bool{
		"GPUS_ON_NODE=4": false, "GPUS_PER_TASK=2": true, "GPU_BIND=single:1": true,
		"TRES_BIND=gres/gpu:per_task:1": true, "GPUS_PER_TASK=2 TRES_BIND=gres/gpu:none": false,
	} {
		got := Read(environment("JOB_ID=1 STEP_TASKS_PER_NODE=2 LOCALID=1 " + variables))
		if got.OwnsGPUs != want || got.LocalIndex != 1 {
			t.Errorf("%s: got %+v", variables, got)
		}
	}
}

func TestAnInteractiveShellGetsTheWholeHost(t *testing.T) {
	const taskPID = 100
	env := environment("JOB_ID=1 STEP_NUM_TASKS=4 STEP_TASKS_PER_NODE=4 CPUS_ON_NODE=8 CPUS_PER_TASK=2 MEM_PER_CPU=1024 PTY_PORT=4000 TASK_PID=100")
	whole, share := Task{InJob: true, OnHost: 1, CPUs: 8, Memory: 8 << 30}, Task{InJob: true, Tasks: 4, OnHost: 4, CPUs: 2, Memory: 2 << 30}
	for about, c := range map[string]struct {
		pid      int
		terminal bool
		want     Task
	}{
		"a command of the shell":             {taskPID + 1, true, whole},
		"srun --pty dlnode":                  {taskPID, true, share},
		"a script in a step from that shell": {taskPID + 1, false, share},
	} {
		if got := read(env, c.pid, func() bool { return c.terminal }); got != c.want {
			t.Errorf("%s: got %+v, want %+v", about, got, c.want)
		}
	}
}

// environment returns the getenv for a list of variables without their prefix.
func environment(variables string) func(string) string {
	env := map[string]string{}
	for pair := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(pair, "=")
		env["SLURM_"+name] = value
	}
	return func(name string) string { return env[name] }
}
