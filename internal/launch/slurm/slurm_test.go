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
		env := map[string]string{}
		for pair := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(pair, "=")
			env["SLURM_"+name] = value
		}
		if got := Read(func(name string) string { return env[name] }); got != want {
			t.Errorf("%s: got %+v, want %+v", variables, got, want)
		}
	}
}
