package startup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestAJoinedNodeRejectsAJobThatNamesAFile(t *testing.T) {
	w := newWorkspace(t, nil)
	j := w.Job("data: {csv: {path: /etc/passwd, target: y}}", "weights: {from: ../w.safetensors}",
		"checkpoint: {dir: s3://bucket/run}",
		"model: [{dense: {units: 1}}]", "loss: mean_squared_error")
	canonical := string(j.Canonical())
	got, err := JoinedJob(&agent.Invitation{Job: canonical, EverySteps: 7, Keep: 1, MinNodes: 2})
	w.Must(err)
	want := job.Running{Checkpoint: job.Checkpoint{Dir: "checkpoints", EverySteps: 7, Keep: 1, Replicas: 1}, MinNodes: 2}
	if path := got.Data.(*dataset.CSV).Path + got.Weights.From; path != "" || got.Running != want {
		t.Errorf("paths %q and settings %+v, want none and %+v", path, got.Running, want)
	}
	for _, c := range []struct{ old, new, want string }{
		{`{"csv":{`, `{"csv":{"path":"/etc/passwd",`, "not in canonical form"},
		{`"weights":{`, `"weights":{"from":"../w.safetensors",`, "not in canonical form"},
		{`{"batch"`, `{"checkpoint":{"dir":"../../x"},"batch"`, "not in canonical form"},
		{`"name":"job"`, `"name":"../job"`, `name: "../job" is not allowed`},
		{`"name":"job"`, `"name":".."`, `name: ".." is not allowed`},
		{`{"batch"`, `{"future":1,"batch"`, "use the same release"},
		{fmt.Sprintf(`"name":"job","numerics":%d`, j.Numerics), `"name":"..","numerics":8`, `name: ".." is not allowed`},
	} {
		if _, err := JoinedJob(&agent.Invitation{Job: strings.Replace(canonical, c.old, c.new, 1)}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got the error %v, want %q", c.new, err, c.want)
		}
	}
}

// inviter is a node that has the texts and the pretrained weights of its job, and waits for more nodes than will come.
type inviter struct {
	invitation *agent.Invitation
	model      string // SHA-256 of the final model
	stop       func()
}

func startInviter(w *workspace, lines ...string) *inviter {
	alone, err := step.Fit(w.Context(), w.task(nil, lines...), 1, nil)
	w.Must(err)
	in := &inviter{model: fmt.Sprintf("%x", alone.Model)}
	addr := make(chan string, 1)
	c := w.node("inviter", nil, lines...)
	c.ExpectFor, c.LabelByRun = time.Hour, true
	c.Line = func(l report.Line) {
		if l.Ready != nil {
			addr <- l.Ready.GRPC
		}
	}
	in.stop = background(w, c)
	client := rpc.NewClient(rpc.ClientConfig{})
	defer client.Close()
	in.invitation, err = agent.AskToJoin(w.Context(), client, <-addr)
	w.Must(err)
	return in
}

// background runs a node until stop is called, or the test ends.
func background(w *workspace, c Config) (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if _, err := Run(ctx, c); err != nil {
			w.Errorf("%s: %v", c.Gossip.Name, err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	w.Cleanup(stop)
	return stop
}

// joined returns the configuration of a node that has nothing but an invitation.
func (w *workspace) joined(name string, inv agent.Invitation) Config {
	j, err := JoinedJob(&inv)
	w.Must(err)
	c := Config{Job: j, DataFromPeers: true}
	c.Joined = &agent.Joined{Invitation: inv}
	c.Gossip.Name, c.Gossip.Label, c.Gossip.Bind, c.Gossip.Join = name, inv.Label, "127.0.0.1:0", []string{inv.Gossip}
	c.Dir, c.Threads, c.Expect, c.ExpectFor = w.At(name), 1, 3, time.Hour
	return c
}

func TestAJoinedNodeFinishesTheRunFromItsOwnCopies(t *testing.T) {
	longtest.Only(t)
	w := newWorkspace(t, reviews)
	w.trained(texts("a"), textModel(3))
	in := startInviter(w, texts("a"), textModel(3), "weights: $/first")

	if inv := in.invitation; inv.Label != fmt.Sprintf("run %x", inv.Run) || inv.Nodes != 3 {
		t.Errorf("the invitation has the label %q and %d nodes, want the run fingerprint and 3", inv.Label, inv.Nodes)
	}
	without := w.node("without", []string{in.invitation.Gossip}, texts("a"), textModel(3), "weights: $/absent")
	without.LabelByRun = true
	if _, err := Run(t.Context(), without); err == nil || !strings.Contains(err.Error(), "use 'dlnode join'") {
		t.Errorf("a node that can't know the label ends with %v", err)
	}

	other := *in.invitation
	other.Run[0]++
	if _, err := Run(t.Context(), w.joined("misled", other)); err == nil || !strings.Contains(err.Error(), "have the run fingerprint") {
		t.Errorf("a node that receives another run than it was invited to ends with %v", err)
	}

	b, copied := w.joined("b", *in.invitation), make(chan struct{})
	b.Line = func(l report.Line) {
		if l.Event != nil && l.Event.EventKind() == report.EventData && l.Event.Node == "b" {
			close(copied)
		}
	}
	stop := background(w, b)
	<-copied
	stop()
	in.stop()
	w.Must(errors.Join(os.RemoveAll(w.At("a")), os.RemoveAll(w.At("first"))))
	again := w.joined("b", *in.invitation)
	again.Gossip.Join, again.Expect = nil, 0
	if r, err := Run(t.Context(), again); err != nil || r.ModelSHA256 != in.model {
		t.Errorf("model %s, error %v; want %s", r.ModelSHA256, err, in.model)
	}
	w.Must(RemoveCopiedData(w.At("b"))) // dlnode join does this after scoring
	if _, err := os.Stat(rundir.Dir(w.At("b")).Cache()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy of the data is still there after the run: %v", err)
	}
}
