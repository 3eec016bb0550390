//go:build unix

package slurm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakes stand in for the programs that train.sbatch calls. srun starts a task for each word of $TASKS, and returns 1,
// as the real srun does after a task has run out of memory. Each word is the exit code of dlnode, or says what happens
// to the task.
const fakes = `
srun() {
	while [ "$1" != sh ]; do shift; done
	for END in $TASKS; do END=$END "$@"; done
	return 1
}
scontrol() { echo "$1"; }
`

const fakeDlnode = `#!/bin/sh
case $END in
killed) kill -KILL $PPID ;;
signaled) trap 'exit 75' TERM; kill -USR1 $PPID; while kill -0 $PPID; do :; done ;;
*) exit $END ;;
esac
`

func TestTheBatchScriptRequeuesAnUnfinishedRun(t *testing.T) {
	script, err := os.ReadFile("../../../deploy/slurm/train.sbatch")
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "dlnode"), []byte(fakeDlnode), 0o755); err != nil {
		t.Fatal(err)
	}
	type start struct {
		tasks    string
		code     int
		requeued bool
	}
	for about, starts := range map[string][]start{
		"one task dies":            {{"137 75", 75, true}, {"killed 75", 75, true}, {"0 137", 0, false}},
		"only the wrapper is told": {{"signaled", 75, true}, {"0", 0, false}},
		"an invalid job":           {{"2 2", 2, false}},
		"crashes in a row":         {{"134 1", 134, true}, {"killed", 137, false}},
		"crashes between stops":    {{"75", 75, true}, {"134", 134, true}, {"75", 75, true}, {"134", 134, true}, {"0", 0, false}},
	} {
		dir := t.TempDir()
		for i, want := range starts {
			job := exec.Command("sh", "-c", fakes+string(script), "train.sbatch", "job.yaml")
			job.Dir = dir
			job.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "SLURM_JOB_ID=1", "MAX_RESTARTS=1", "TASKS=" + want.tasks}
			out, err := job.Output()
			if got := (start{want.tasks, job.ProcessState.ExitCode(), strings.Contains(string(out), "requeue")}); got != want {
				t.Errorf("%s, start %d: got %+v (%v), want %+v", about, i, got, err, want)
			}
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: the job leaves %v behind (%v)", about, left, err)
		}
	}
}
