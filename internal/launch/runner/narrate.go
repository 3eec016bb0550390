package runner

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// warmUp is the time of training after which the estimate of a long run is reliable.
const warmUp = 5 * time.Second

// narrate makes a node log its estimated memory once the model is built, the step at which it resumes, how other
// machines can join, and its estimated time after the first steps. Call it after all other observers are added.
func (n *node) narrate(ctx context.Context) {
	a := &narrator{node: n, threads: cmp.Or(n.Threads, cores.Threads())}
	if n.Device.NeedsCard() {
		a.threads = cmp.Or(n.Threads, devices.Threads(cores.Threads(), 1))
	}
	n.cfg.Built = func(t *step.Task) {
		a.built = t
		a.logMemory(t)
	}
	n.watch.Line = func(l train.Line) { // Line is called before the observers
		if l.Ready != nil && n.Listen {
			a.joinAt = l.Ready.GRPC
		}
		if l.Progress != nil {
			a.progress(ctx, l.Progress)
		}
	}
}

// narrator holds what narrate has yet to log.
type narrator struct {
	*node
	built     *step.Task
	threads   int
	joinAt    string    // the address to announce; "" once that is done
	began     time.Time // of the first report of progress
	first     uint64    // the step in that report
	estimated bool      // the time has been logged
}

// logMemory logs the peak of the whole command: that of decoding the data, which is over, of training, or of assessing the final model.
func (a *narrator) logMemory(t *step.Task) {
	data := agent.DataBytes(t)
	if a.Device.NeedsCard() {
		onCard, err := step.WithDevice(t, nil)
		if err != nil {
			return // the node fails with it
		}
		t = onCard
	}
	var copies, predictor int64 // for the observers of epochs; the predictor can do with less
	if slices.ContainsFunc(a.watch.Observers, func(o train.Observer) bool { return o.Epoch != nil }) {
		gradients := slices.ContainsFunc(a.watch.Observers, func(o train.Observer) bool { return o.Gradients })
		copies, predictor = t.EpochCopyBytes(gradients), t.EpochPredictorBytes(a.threads)
	}
	world := 1
	if a.Listen {
		world = max(2, a.Expect)
	}
	plan := t.PlanMemory(a.threads, world, copies+predictor)
	gigabytes := func(nodes int) float64 {
		wanted := data + copies + predictor + max(plan.Resident(nodes), assessingBytes(t, nodes))
		return peakGigabytes(max(memlimit.Peak(), wanted), data+copies+plan.Resident(nodes), memlimit.Attainable())
	}
	text := fmt.Sprintf("estimated memory: up to %.1f GB, with %s", gigabytes(1), ui.Plural(a.threads, "thread"))
	if a.Device.NeedsCard() {
		text += ", for each GPU and excluding its own memory"
	}
	if a.Listen {
		text += fmt.Sprintf("; up to %.1f GB in a cluster", gigabytes(step.ManyNodes))
	}
	if a.Listen && t.HeldUnits() > 1 {
		share := data + copies + t.ShareResident(a.threads, world)
		text += fmt.Sprintf(", or %.1f GB for its share on %d nodes", peakGigabytes(share, share, share), world)
	}
	a.log.Info(text)
}

// peakGigabytes returns the peak memory of a node, in steps of 0.1 GB. A node that wants more bytes than its limit fits its work to the
// limit, but it cannot use fewer than least.
func peakGigabytes(wanted, least, limit int64) float64 {
	if least <= limit {
		return min(math.Ceil(float64(wanted)/1e8), max(1, math.Round(float64(limit)/1e8))) / 10
	}
	return math.Ceil(float64(least)/1e8) / 10
}

func (a *narrator) progress(ctx context.Context, p *train.Progress) {
	if a.joinAt != "" && p.Step < p.Steps {
		a.logHowToJoin(a.joinAt)
		a.joinAt = ""
	}
	trainsAlone := p.Step > a.first+1 && p.Left > 0 && p.World == 1 // the first step is slower
	if a.began.IsZero() {
		a.began, a.first = time.Now(), p.Step
		a.logStart(p)
		a.result.Started = true
		a.result.Saved = run.SavedBy(a.built, rundir.Dir(a.Dir), a.Checkpoints.Dir)
		if grown := a.Draft.Outgrown(a.built.AllData.Len()); grown != "" && !a.built.HasPeriods() {
			a.log.Warn(grown)
		}
	} else if trainsAlone && !a.estimated {
		a.logTime(ctx, p)
	}
}

func (a *narrator) logStart(p *train.Progress) {
	switch {
	case p.Step == 0:
	case p.Step == p.Steps && a.built.HasPeriods(): // a note has said that there are no new parts
	case p.Step == p.Steps:
		other := rundir.Dir(a.Dir).Beside("")
		further := "increase epochs in " + a.JobFile
		if p.Steps < a.built.TotalSteps() {
			further = "increase early_stopping.patience in " + a.JobFile
		} else if !extensible(a.built) {
			further = fmt.Sprintf("add %s, since its learning rate schedule has ended", advice.Flag("fork", a.Dir).Flag("dir", other))
		}
		a.log.Info(fmt.Sprintf("the run has already finished its %d steps; to train further, %s; to train again, use %s",
			p.Steps, further, advice.Flag("dir", other)))
	default:
		a.log.Info(fmt.Sprintf("resuming at step %d of %d", p.Step, p.Steps))
	}
}

// extensible reports whether a run can resume with more epochs, and would learn something in them.
func extensible(t *step.Task) bool {
	longer := *t.Job
	longer.Epochs++
	learns := t.Optimizer.LR(t.TotalSteps(), t.StepsPerEpoch()) > 0
	return learns && job.DiffersInEnd(t.Job.Canonical(), longer.Canonical())
}

// logTime logs the time that is left for training and scoring, unless the run is long and has only just begun.
func (a *narrator) logTime(ctx context.Context, p *train.Progress) {
	seconds := p.Left
	if time.Since(a.began) < warmUp && seconds >= 4*warmUp.Seconds() {
		return
	}
	a.estimated = true
	if p.Rate > 0 && a.endsWithScores() {
		scoring, err := evaluate.ScoringWork(ctx, a.built)
		if err != nil {
			a.log.Debug("cannot estimate the time of the scores", "error", err)
		}
		seconds += scoring / p.Rate
	}
	text := fmt.Sprintf("estimated time: about %s on this machine", draft.RoundedUp(time.Duration(seconds*float64(time.Second))))
	if a.Job.EarlyStopping != nil {
		text += ", or less with early stopping"
	}
	a.log.Info(text)
}

// PeakBytes returns the memory that a node needs to train a task and to assess its model. beside is that of the data and the observers.
// The node holds the activations of a whole batch, or with exchanges only its share among some nodes.
func PeakBytes(t *step.Task, threads, nodes, sharing int, beside int64) int64 {
	ofOthers := max(0, t.Resident(threads, sharing)-t.ShareResident(threads, sharing))
	return beside + max(t.Resident(threads, nodes)-ofOthers, assessingBytes(t, nodes))
}

// assessingBytes returns the memory that a node needs to assess the final model.
func assessingBytes(t *step.Task, nodes int) int64 {
	return t.Resident(0, nodes) - t.Memory().Paused + diagnose.SampleBytes + memlimit.Garbage(diagnose.SampleBytes)
}
