package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/bench"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/train"
)

// said FILE LINES checks that FILE, such as a log, has the texts of the lines of LINES, in their order.
func said(ts *testscript.TestScript, args []string) {
	text := strings.ReplaceAll(ts.ReadFile(args[0]), `\"`, `"`)
	for want := range strings.Lines(ts.ReadFile(args[1])) {
		want = strings.TrimSuffix(want, "\n")
		_, after, ok := strings.Cut(text, want)
		if !ok {
			ts.Fatalf("%s lacks %q, or has it too early:\n%s", args[0], want, ts.ReadFile(args[0]))
		}
		text = after
	}
}

// until DIR STEP [saved] waits until the launch in a run directory has completed a step and, with saved,
// a node has written a checkpoint.
func until(ts *testscript.TestScript, args []string) {
	saved := len(args) == 3 && args[2] == "saved"
	step := uint64(number(ts, args[1]))
	awaitStatus(ts, args[0], "step "+args[1], func(s *train.Status) bool { return s.Progress.Step >= step && (!saved || s.Checkpoint != "") })
}

// training DIR NODE... waits until each node reports its second step, which is the first that follows --all-reduce.
// Nodes renew their status at different times.
func awaitTraining(ts *testscript.TestScript, args []string) {
	for _, node := range args[1:] {
		trains := func(s *train.Status) bool { return s.Node == node && s.Progress.Step >= 2 }
		awaitStatus(ts, args[0], node+" to train", trains)
	}
}

// joined DIR NODE waits until a node of the launch in a run directory trains with others, in a view after the first.
func joined(ts *testscript.TestScript, args []string) {
	awaitStatus(ts, args[0], args[1]+" to join", func(s *train.Status) bool {
		return s.Node == args[1] && s.Progress.World > 1 && s.Progress.Generation > 1 && s.Counters.Steps > 0
	})
}

// awaitStatus waits until a condition holds for a node of the launch in a run directory. If it gives up, it logs the
// last status of each node.
func awaitStatus(ts *testscript.TestScript, dir, what string, holds func(*train.Status) bool) {
	last := map[string]*train.Status{} // emptied when the condition holds
	defer func() {
		for _, node := range slices.Sorted(maps.Keys(last)) {
			var text strings.Builder
			printStatus(quietMain().newPrinter(&text), last[node], 12, time.Now())
			ts.Logf("%s", &text)
		}
	}()
	poll(ts, what, func() bool {
		client, err := quietMain().credentials("").Client()
		ts.Check(err)
		defer client.Close()
		return slices.ContainsFunc(rosterOf(ts, dir).Nodes, func(n train.Ready) bool {
			s, err := client.NodeStatus(context.Background(), n.GRPC)
			if err == nil {
				last[n.Node] = s
			}
			return err == nil && holds(s)
		})
	})
	clear(last)
}

// rosterOf returns the processes of the launch in a run directory, none if it is not running.
func rosterOf(ts *testscript.TestScript, dir string) fleet.Roster {
	r, err := fleet.ReadRoster(rundir.Dir(ts.MkAbs(dir)))
	if errors.Is(err, fs.ErrNotExist) {
		return fleet.Roster{}
	}
	ts.Check(err)
	return r
}

// brake DIR FROM TO slows the next runs below a directory down until release: from step FROM on, so that they take 15 s to step TO.
func applyBrake(ts *testscript.TestScript, args []string) {
	ts.Check(brakeOf(ts).Apply(ts.MkAbs(args[0]), uint64(number(ts, args[1])), uint64(number(ts, args[2]))))
}

// release ends what brake has started.
func releaseBrake(ts *testscript.TestScript, args []string) {
	ts.Check(brakeOf(ts).Release())
}

func brakeOf(ts *testscript.TestScript) brake.File { return brake.File(ts.Getenv(brake.Variable)) }

// interrupt DIR asks the launch in a run directory to stop, once but by two signals, as the command timeout does.
func interruptTwice(ts *testscript.TestScript, args []string) {
	r, err := fleet.ReadRoster(rundir.Dir(ts.MkAbs(args[0])))
	ts.Check(err)
	p, err := os.FindProcess(r.PID)
	ts.Check(err)
	ts.Check(errors.Join(p.Signal(os.Interrupt), p.Signal(syscall.SIGTERM)))
}

// sigkill DIR NODE kills a node of the launch in a run directory.
func sigkill(ts *testscript.TestScript, args []string) {
	for _, n := range rosterOf(ts, args[0]).Nodes {
		if n.Node == args[1] {
			p, err := os.FindProcess(n.PID)
			ts.Check(err)
			ts.Check(p.Kill())
			return
		}
	}
	ts.Fatalf("%s is not running", args[1])
}

// model NAME sets a variable to the SHA-256 of the model that the last command printed.
func model(ts *testscript.TestScript, args []string) {
	printed := ts.ReadFile("stdout") + ts.ReadFile("stderr")
	found := regexp.MustCompile(`model SHA-256 +([0-9a-f]{64})`).FindStringSubmatch(printed)
	if found == nil {
		ts.Fatalf("the command has printed no SHA-256")
	}
	ts.Setenv(args[0], found[1])
}

// forge FILE STEP FIELD VALUE [sealed] changes a field in the record of a step. With sealed it also
// computes the checksums of that line and of all lines after it again, so that the journal looks intact.
func forge(ts *testscript.TestScript, args []string) {
	lines := strings.SplitAfter(ts.ReadFile(args[0]), "\n")
	record := regexp.MustCompile(`"kind":"update".*"step":` + args[1] + `,`)
	field := regexp.MustCompile(`"` + args[2] + `":"?[0-9a-f]+"?`)
	forged, sum := false, make([]byte, 8)
	for i, line := range lines {
		if !forged && record.MatchString(line) {
			lines[i] = field.ReplaceAllString(line, `"`+args[2]+`":`+args[3])
			forged = lines[i] != line
		}
		body, seal, ok := strings.Cut(lines[i], `,"sum":"`)
		switch {
		case !ok: // an incomplete or empty line
		case forged && len(args) == 5:
			h := sha256.Sum256(append(sum, body...))
			sum = h[:8]
			lines[i] = body + `,"sum":"` + hex.EncodeToString(sum) + "\"}\n"
		default:
			var err error
			sum, err = hex.DecodeString(seal[:16])
			ts.Check(err)
		}
	}
	if !forged {
		ts.Fatalf("%s has no %s of step %s", args[0], args[2], args[1])
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(strings.Join(lines, "")), 0o644))
}

// calls logs the calls of demoFaults.
type calls []string

func (c *calls) Kill(id, why string) error { *c = append(*c, "kill "+id+": "+why); return nil }
func (c *calls) Add(id, why string) error  { *c = append(*c, "add "+id+": "+why); return nil }

func TestTheDemoKillsTheCoordinatorAndThenStartsANode(t *testing.T) {
	at := func(step uint64, world int, coordinator string) train.Progress {
		return train.Progress{Step: step, Steps: 100, World: world, Coordinator: coordinator}
	}
	tests := []struct {
		name   string
		faults demoFaults
		play   []train.Progress
		want   calls
	}{
		{
			"three nodes", demoFaults{nodes: 3},
			[]train.Progress{at(29, 3, "node-2"), at(31, 3, "node-2"), at(54, 2, "node-1"), at(56, 2, "node-1"), at(90, 3, "node-1")},
			calls{"kill node-2: step 31: killing node-2, the coordinator, with SIGKILL", "add node-4: step 56: starting a new node, node-4"},
		},
		{
			"only with a coordinator and another node", demoFaults{nodes: 2},
			[]train.Progress{at(60, 2, ""), at(61, 1, "node-1"), at(62, 2, "node-1"), at(62, 1, "node-2")},
			calls{"kill node-1: step 62: killing node-1, the coordinator, with SIGKILL", "add node-3: step 62: starting a new node, node-3"},
		},
		{
			"never the only node", demoFaults{nodes: 1},
			[]train.Progress{at(40, 1, "node-1"), at(60, 1, "node-1")},
			calls{"add node-2: step 60: starting a new node, node-2"},
		},
		{"off", demoFaults{nodes: 3, off: true}, []train.Progress{at(60, 3, "node-1")}, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got calls
			for _, p := range tt.play {
				tt.faults.watch(&got, p)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestStatusAsText(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	s := &train.Status{
		Ready: train.Ready{Node: "node-2", PID: 77, GRPC: "127.0.0.1:41", Trajectory: "0123456789abcdef0123"},
		Job:   "mnist", State: "training", View: "fedcba9876543210fedc", Rate: 18300, Since: now.Add(-65 * time.Second),
		Progress: train.Progress{
			Coordinator: "node-1", Generation: 4, World: 2, Step: 412, Steps: 2110, Epoch: 1, Epochs: 5,
			Values: []train.Value{{Name: "loss", Value: 0.25}},
		},
		Members: []train.MemberStatus{
			{Node: "node-2", Role: "worker", Addr: "127.0.0.1:41", Rank: 1, Transition: 413, Entry: 1, Speed: 9150, Self: true},
			{Node: "node-1", Role: "coordinator", Addr: "127.0.0.1:40", Zone: "a", Rank: 0, Transition: 413, Entry: 1},
		},
		Others: []train.MemberStatus{
			{Node: "node-3", Role: "joining", Addr: "127.0.0.1:42", Rank: -1},
			{Node: "node-4", Role: "standby", Addr: "127.0.0.1:43", Rank: -1, Transition: 300, Lag: 2.5, MaxLag: 6},
		},
		Speedup: &train.Speedup{
			Factor: 1.25, Fastest: "node-1", Training: 2, Standby: 1, Reason: "bound by the network",
			Sync: "sync: {virtual_workers: 4, local_steps: 25}", SyncGain: 2.04,
		},
		Phases: train.PhaseMillis{Data: 0.09, Read: 0.4, Compute: 1.5, Reduce: 0.75, Update: 0.25, Stall: 2},
		Counters: train.Counters{
			Steps: 413, Views: 4, Lost: 1, Interrupted: 1, Repeats: 2, Checkpoints: 3, BytesIn: 1500, BytesOut: 2500000,
		},
		Events: []train.Event{
			{Time: now.Add(-3 * time.Second), Text: "too old to show"},
			{Time: now.Add(-2 * time.Second), Text: "node-0 \x1b[31mlost"},
			{Time: now.Add(-time.Second), Kind: "checkpoint", Text: "runs/x/412"},
		},
	}
	var got bytes.Buffer
	printStatus(quietMain().newPrinter(&got), s, 2, now)
	want := `mnist: training
asked     node-2 at 127.0.0.1:41, process 77, up 1m05s
run       fingerprint 0123456789abcdef
view      generation 4, 2 nodes, coordinator node-1
progress  epoch 1/5, step 412/2110, loss 0.2500, 18.3k samples/s
speedup   1.25 times as fast as node-1 alone (2 of 3 nodes, the others on standby); bound by the network
advice    a new run with "sync: {virtual_workers: 4, local_steps: 25}" in the job should train about 2 times as many samples per second

NODE      ROLE         ADDRESS       ZONE  RANK  VERSION  SAMPLES/S  MEMBER SINCE
node-1    coordinator  127.0.0.1:40  a     0     413      -          generation 1
node-2 *  worker       127.0.0.1:41  -     1     413      9.15k      generation 1
node-3    joining      127.0.0.1:42  -     -     0        -          -
node-4    standby      127.0.0.1:43  -     -     300      -          -
node-4 is on standby: its state is 2.5 s behind, and is refreshed when it is about 6.0 s behind

node-2, mean time per step: compute 1.50 ms, all-reduce 0.75 ms, update 0.25 ms
  data         waited 0.09 ms (3.6 % of the step), read for 0.40 ms
  checkpoints  3 written, 0 failed; each pauses training for 2.00 ms
  attempts     413 committed, 1 interrupted by a failure, 2 repeated
  views        4, of which 1 ended by a failure
  network      1.5 kB received, 2.5 MB sent

03:04:03.000  node-0 ` + "\uFFFD" + `[31mlost
03:04:04.000  checkpoint runs/x/412
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// rows FILE N checks that the JSON file of bench allreduce has N complete rows.
func benchRows(ts *testscript.TestScript, args []string) {
	var r bench.Report
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &r))
	if len(r.Rows) != number(ts, args[1]) || len(r.Workers) != 2 || r.When.IsZero() {
		ts.Fatalf("%d rows of %d workers at %v", len(r.Rows), len(r.Workers), r.When)
	}
	for _, row := range r.Rows {
		if row.World != 2 || row.Ops < 5 || row.MedianUS <= 0 || row.AlgBW <= 0 || row.BusBW != row.AlgBW || row.CPUPerGB <= 0 || row.ShareOfTCP <= 0 || row.ShareOfBus <= 0 {
			ts.Fatalf("%+v", row)
		}
	}
}
