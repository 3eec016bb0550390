package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/train/report"
)

// The commands with which a program trains.
const (
	inOneProcess = "train"
	onLocalNodes = "launch -n 2 --no-standby --transport tcp"
	onTwoHosts   = "train --bind 127.0.0.1:0 --hosts a,b --no-standby"
)

// statesJob has 6 epochs of 10 steps. The loss falls, so it restores the weights of the first.
var statesJob = strings.NewReplacer("epochs: 12", "epochs: 6", "keep: 4", "epoch_states: true").Replace(deskJob) +
	"early_stopping: {monitor: loss, mode: max, patience: 9, restore_best: true}\n"

// An eventReader is the program that has started a command with --events and --lifeline.
type eventReader struct {
	*deskCommand
	taken []string // the model's SHA-256 in each state that it has deleted
}

func (d *desk) readEvents(command string) *eventReader {
	writeFile(d.t, d.path(laptop), "job.yaml", statesJob)
	if !strings.Contains(command, "--dir") {
		command += " --dir runs/job"
	}
	return &eventReader{deskCommand: d.start(command + " job.yaml --threads 1 --http off --events --lifeline")}
}

// lines returns the output so far. It fails if either stream has anything but JSON lines.
func (r *eventReader) lines() (all []report.Line) {
	r.t.Helper()
	for text := range strings.Lines(r.String()) {
		var l report.Line
		if !strings.HasSuffix(text, "\n") {
			break
		}
		if err := json.Unmarshal([]byte(text), &l); err != nil || l.Event != nil && l.Event.Level == "" {
			r.t.Fatalf("invalid line %q in\n%s", text, r)
		}
		all = append(all, l)
	}
	return all
}

func (r *eventReader) states() []report.Line {
	return slices.DeleteFunc(r.lines(), func(l report.Line) bool { return l.EpochState == nil })
}

// blocks waits until the run has printed two states, and waits with the third.
func (r *eventReader) blocks() *eventReader {
	r.t.Helper()
	r.says("a reader to take the state of epoch 3")
	r.says(`"epoch_state":{"epoch":2,.*\n`) // another goroutine prints the states
	if n := len(r.states()); n != 2 {
		r.t.Fatalf("%d states are unread, want 2:\n%s", n, r)
	}
	return r
}

// modelOf verifies a checkpoint, and returns the SHA-256 of its model.
func (r *eventReader) modelOf(dir string, step int) string {
	r.t.Helper()
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	check(r.t, err)
	state, err := store.Load(dir)
	check(r.t, err)
	if int(state.Step) != step {
		r.t.Fatalf("%s has step %d, want %d", dir, state.Step, step)
	}
	return fmt.Sprintf("%x", checkpoint.ModelDigest(state))
}

// take reads and deletes the states up to an epoch, which must come in order.
func (r *eventReader) take(last int) *eventReader {
	r.t.Helper()
	for epoch := len(r.taken) + 1; epoch <= last; epoch++ {
		r.says(fmt.Sprintf(`"epoch_state":{"epoch":%d,.*\n`, epoch))
		dir := r.states()[epoch-1].EpochState.Dir
		r.taken = append(r.taken, r.modelOf(dir, 10*epoch))
		check(r.t, os.Rename(dir, dir+".read"))
		check(r.t, os.RemoveAll(dir+".read"))
	}
	return r
}

// endsAfter checks that the command succeeds, and that its last line describes the checkpoint of an epoch.
func (r *eventReader) endsAfter(epoch int) *report.Result {
	r.t.Helper()
	r.exits(0)
	lines := r.lines()
	result := lines[len(lines)-1].Result
	if result == nil || len(result.History) != epoch || result.Finished != (epoch == 6) || result.Assessment != nil ||
		result.ModelSHA256 != r.modelOf(result.Checkpoint, 10*epoch) {
		r.t.Fatalf("the output does not end with the result of epoch %d:\n%s", epoch, r)
	}
	return result
}

// finishes takes all states, and compares them with those of an undisturbed process.
func (r *eventReader) finishes() {
	r.t.Helper()
	result := r.take(6).endsAfter(6)
	if result.SavedEpoch != 1 || result.ModelSHA256 != r.taken[0] || r.taken[5] == r.taken[0] {
		r.t.Errorf("the result has epoch %d and %s; the states have %s", result.SavedEpoch, result.ModelSHA256, r.taken)
	}
	alone := r.readEvents(inOneProcess + " --dir alone").take(6)
	alone.exits(0, `{"epoch":{.*"learning_rate":0.001`)
	if !slices.Equal(r.taken, alone.taken) {
		r.t.Errorf("the states have the models %s, but in one process %s", r.taken, alone.taken)
	}
	if extra := slices.Concat(r.find("laptop/runs/job/curves*"), r.find("laptop/runs/job/scores*")); extra != nil {
		r.t.Errorf("the command has written %s", extra)
	}
}

func (r *eventReader) stop() *eventReader {
	_, err := io.WriteString(r.lifeline, "stop\n")
	check(r.t, err)
	return r
}

func TestAProgramStopsAndResumesARun(t *testing.T) {
	play := func(command string) func(*desk) {
		return func(d *desk) {
			d.readEvents(command).blocks().stop().endsAfter(3)

			r := d.readEvents(command).blocks()
			r.signal(syscall.SIGSTOP) // so that both requests arrive together
			r.stop().signal(syscall.SIGINT).signal(syscall.SIGCONT)
			r.endsAfter(3)

			d.readEvents(command).finishes()
			d.readEvents(command).endsAfter(6)
			d.isClean()
		}
	}
	onDesks(t, map[string]func(*desk){
		"in one process": play(inOneProcess),
		"on local nodes": play(onLocalNodes),
		"on hosts":       play(onTwoHosts),
	})
}

func TestAProgramGetsEveryEpochAfterAFailure(t *testing.T) {
	onDesks(t, map[string]func(*desk){
		"the process is killed": func(d *desk) {
			d.readEvents(inOneProcess).blocks().signal(syscall.SIGKILL).code()
			d.readEvents(inOneProcess).finishes()
		},
		"a local node is killed": func(d *desk) {
			r := d.readEvents(onLocalNodes).blocks()
			check(d.t, syscall.Kill(d.processes(laptop, "--name node-1")[0], syscall.SIGKILL))
			r.says(`"kind":"lost".*"level":"warn"`)
			r.finishes()
		},
		"a host is lost with its disk": func(d *desk) {
			r := d.readEvents(onTwoHosts).blocks()
			d.await("an offer of b", func() bool {
				return d.find("b/.dlnode/runs/*/run/checkpoints/epoch-states/*/000000000033") != nil
			})
			d.turnOff("a")
			r.finishes()
		},
		"the program dies, and local nodes save": func(d *desk) {
			r := d.readEvents(onLocalNodes).blocks()
			check(d.t, r.lifeline.Close())
			r.endsAfter(3)
			d.readEvents(inOneProcess).finishes()
		},
		"the program dies, and hosts stay": func(d *desk) {
			r := d.readEvents(onTwoHosts).blocks()
			check(d.t, r.lifeline.Close())
			r.exits(0)
			r = d.readEvents(onTwoHosts)
			r.says("attaching to the run")
			r.finishes()
			d.isClean()
		},
	})
}
