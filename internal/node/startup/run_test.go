package startup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/adoption"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/train/report"
)

// node returns the configuration of one of three nodes, which has its own cache.
func (w *workspace) node(name string, join []string, lines ...string) Config {
	env := dataset.Env{Dir: w.Path, CacheDir: w.At(name + "/cache")}
	c := Config{Job: w.Job(lines...), Loader: run.Loader{Env: env}}
	c.Gossip = cluster.Config{Name: name, Label: w.Name(), Bind: "127.0.0.1:0", Join: join, UpdateEvery: 20 * time.Millisecond}
	c.Dir, c.Threads, c.Expect, c.NoStandby = w.At(name), 1, 3, true
	return c
}

func TestNodesWithoutTheSourceRunGetItsPreprocessing(t *testing.T) {
	longtest.OnlyOrRaced(t)
	for name, weights := range map[string][2]string{"fork": {}, "weights": {"weights: $/first", "weights: $/absent"}} {
		t.Run(name, func(t *testing.T) {
			w := newWorkspace(t, reviews)
			first := w.trained(texts("a"), textModel(3))
			w.Write("more/bad/1.txt", []byte("fine fine"))
			w.Write("more/good/1.txt", []byte("good"))
			w.Write("more/so-so/1.txt", []byte("fine bad"))
			w.Write("many/bad/1.txt", []byte("one two three"))
			w.Write("many/good/1.txt", []byte("four five"))
			task := w.task(first, texts("more"), textModel(3), weights[0])
			alone, err := step.Fit(t.Context(), task, 1, nil)
			w.Must(err)
			want := fmt.Sprintf("%x", alone.Model)

			var nodes sync.WaitGroup
			defer nodes.Wait()
			start := func(c Config) {
				nodes.Go(func() {
					if r, err := Run(t.Context(), c); err != nil || r.ModelSHA256 != want {
						t.Errorf("%s: model %s, error %v; want %s", c.Gossip.Name, r.ModelSHA256, err, want)
					}
				})
			}
			seed := make(chan string, 1)
			a := w.node("has-source", nil, texts("more"), textModel(3), weights[0])
			a.Line = func(l report.Line) {
				if l.Ready != nil {
					seed <- l.Ready.Gossip
				}
			}
			if name == "fork" {
				a.Fork = w.At("first")
			}
			start(a)
			join := []string{<-seed}

			_, err = Run(t.Context(), w.node("other-data", join, texts("c"), textModel(3), weights[1]))
			if !errors.As(err, new(*replica.IncompatibleError)) {
				t.Errorf("a node with other data ends with %v", err)
			}
			if name == "fork" { // the vocabulary of these texts is too large for the embedding
				_, err = Run(t.Context(), w.node("more-words", join, texts("many"), textModel(3)))
				if err == nil || !strings.Contains(err.Error(), "add --fork with a copy of the checkpoint, or --data peers") {
					t.Errorf("a node that can't build the model ends with %v", err)
				}
			}
			ownData := w.node("own-data", join, texts("more"), textModel(3), weights[1])
			adopting, adopted := context.WithTimeout(t.Context(), time.Minute)
			defer adopted()
			ownData.Line = func(l report.Line) {
				if l.Ready != nil && l.Ready.Trajectory == fmt.Sprintf("%x", task.Trajectory) {
					adopted()
				}
			}
			start(ownData)
			<-adopting.Done() // until then it has a run of its own, which the next node could meet first
			noData := w.node("no-data", join, texts("absent"), textModel(3), weights[1])
			noData.DataFromPeers = true
			start(noData)
		})
	}
}

func TestSharedCheckpointsAreResumedAfterVersion0WasDeleted(t *testing.T) {
	w := newWorkspace(t, nil)
	lines := []string{
		"data: {synthetic: {samples: 2, test_samples: 1, features: 1024, classes: 2}}", "loss: sparse_categorical_crossentropy", "epochs: 1",
		"model: [{dense: {units: 1024, trainable: false}}, {dense: {units: 2, activation: softmax}}]",
	}
	w.trained(lines...)
	lines = append(lines, "weights: $/first")
	task, dir := w.task(nil, lines...), w.At("node/checkpoints")
	w.save(dir, task.ForkStart())
	w.save(dir, laterState(task))
	shared, err := filepath.Glob(filepath.Join(dir, "*", "*", "trained.safetensors"))
	if err != nil || len(shared) != 1 {
		t.Fatalf("checkpoints that share tensors: %q, %v", shared, err)
	}
	w.Must(os.RemoveAll(filepath.Join(shared[0], "../../000000000000")))

	c := w.node("node", nil, lines...)
	c.Expect, c.Line = 1, func(l report.Line) {
		if l.Event != nil && l.Event.EventKind() == report.EventCorrupt {
			t.Error(l.Event.Text)
		}
	}
	_, err = Run(t.Context(), c)
	w.Must(err)
}

func TestANodeServesItsOwnDataIfNoPeerHasAny(t *testing.T) {
	w := newWorkspace(t, reviews)
	config := func(name string, join []string, path string) Config {
		c := w.node(name, join, texts(path), textModel(3))
		c.DataFromPeers, c.OwnDataAfter, c.Expect, c.ExpectFor = true, time.Nanosecond, 2, time.Minute
		return c
	}
	var nodes sync.WaitGroup
	seed, a := make(chan string, 1), config("has-data", nil, "a")
	a.Line = func(l report.Line) {
		if l.Ready != nil {
			seed <- l.Ready.Gossip
		}
	}
	finish := func(c Config) {
		if r, err := Run(t.Context(), c); err != nil || !r.Finished {
			t.Errorf("%s: finished: %v, error %v", c.Gossip.Name, r.Finished, err)
		}
	}
	nodes.Go(func() { finish(a) })
	finish(config("no-data", []string{<-seed}, "absent"))
	nodes.Wait()

	restarted := config("has-data", nil, "a")
	restarted.OwnDataAfter, restarted.Expect = time.Hour, 1 // it does not look for peers first
	finish(restarted)
}

// The second node needs another name, the run's numerics and its initial state.
func TestARenamedNodeAdoptsTheRun(t *testing.T) {
	for _, fromPeers := range []bool{false, true} {
		t.Run(fmt.Sprint("data from peers: ", fromPeers), func(t *testing.T) {
			w := newWorkspace(t, reviews)
			w.trained(texts("a"), textModel(3))
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // ends a node that hangs
			var nodes sync.WaitGroup
			defer nodes.Wait()
			defer cancel()

			seed, first := make(chan string, 1), w.node("host", nil, texts("a"), textModel(3), "numerics: 10")
			first.Fork, first.Expect, first.MinNodes = w.At("first"), 2, 2
			first.Line = func(l report.Line) {
				if l.Ready != nil {
					seed <- l.Ready.Gossip
				}
			}
			var want report.Result
			nodes.Go(func() {
				defer close(seed)
				var err error
				if want, err = Run(ctx, first); err != nil {
					t.Error(err)
				}
			})

			results, second := 0, w.node("second", []string{<-seed}, texts("a"), textModel(3))
			second.Gossip.Name, second.BaseName = "host", "host"
			second.Gossip.Incarnation = math.MaxUint64 // loses the name, even if the first has not claimed it yet
			second.Expect, second.DataFromPeers = 2, fromPeers
			second.Line = func(l report.Line) {
				if l.Result != nil {
					results++
				}
			}
			got, err := Run(ctx, second)
			w.Must(err)
			nodes.Wait()
			if !got.Finished || got.Node != "host-2" || got.ModelSHA256 != want.ModelSHA256 || results != 1 {
				t.Errorf("%s: %d results, model %s; want %s", got.Node, results, got.ModelSHA256, want.ModelSHA256)
			}
		})
	}
}

func TestAdoptedPartsDoNotOutliveTheirNumerics(t *testing.T) {
	w := newWorkspace(t, reviews)
	n := &node{Config: w.node("node", nil, texts("a"), textModel(3))}
	n.Log, n.DataFromPeers = slog.New(slog.DiscardHandler), true // so that it opens nothing
	w.Must(n.setDefaults())
	for _, take := range []adoption.Take{{Parts: true}, {Numerics: true}} {
		e := &replica.AdoptError{IncompatibleError: &replica.IncompatibleError{Numerics: 10}, Take: take}
		_, _, err := n.rebuild(t.Context(), &agent.Adopted{AdoptError: e, Parts: []byte("{}")})
		w.Must(err)
		if (n.Loader.Env.Parts != nil) != take.Parts || (n.fitFrom != nil) != take.Parts {
			t.Errorf("after %+v, it has the parts %q and the fit of %v", take, n.Loader.Env.Parts, n.fitFrom)
		}
	}
}

func TestANodeThatCannotBuildAnAdoptedRunSendsItsResult(t *testing.T) {
	w := newWorkspace(t, reviews)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // ends a node that hangs
	var nodes sync.WaitGroup
	defer nodes.Wait()
	defer cancel()

	seed, first := make(chan string, 1), w.node("first", nil, texts("a"), textModel(3), "numerics: 10")
	first.MinNodes = 2
	first.Line = func(l report.Line) {
		if l.Ready != nil {
			seed <- l.Ready.Gossip
		}
	}
	nodes.Go(func() {
		defer close(seed)
		if _, err := Run(ctx, first); err != nil {
			t.Error(err)
		}
	})

	var sent []string
	second := w.node("second", []string{<-seed}, texts("a"), textModel(3))
	second.Built = func(*step.Task) { w.Must(os.RemoveAll(w.At("a"))) }
	second.Line = func(l report.Line) {
		if l.Result != nil {
			sent = append(sent, l.Result.Error)
		}
	}
	if _, err := Run(ctx, second); err == nil || len(sent) != 1 || sent[0] != err.Error() {
		t.Errorf("it ends with %v, and has sent results with the errors %q", err, sent)
	}
}
