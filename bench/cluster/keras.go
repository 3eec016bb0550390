package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/bench/internal/harness"
)

// Keras compares a Python program on a cluster, with machines= and link=, and on one machine, without them. The program
// calls dlnode.keras.fit or uses dlnode.torch.Cluster, and only its first call is measured.
//
// If its data is stored, Python has no part in the steps, and its jobs are measured as by Command. Otherwise the
// program itself runs, on a further machine: see client.go.
var Keras = harness.Command[Comparison]{
	Name: "cluster-keras", Args: "PROGRAM",
	Summary: "a Keras or PyTorch program, with its arguments in the same quotes, in the scale model (needs root)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Comparison] {
		k := &kerasComparer{comparer: comparer{mode: "window", oneFields: jobFile{}}}
		k.comparer.flags(flags)
		k.client.flags(flags)
		flags.StringVar(&k.python, "python", "python3", "the `interpreter`, which has Keras or PyTorch")
		flags.BoolVar(&k.exact, "exact", false, "the cluster has no machines= either")
		flags.BoolFunc("together", "measure only the cluster", k.setMode("together"))
		flags.BoolFunc("standby", "let nodes go on standby, and measure the steps after that", k.setMode("standby"))
		return k.compare
	},
}

// kerasComparer makes the Comparison of Keras.
type kerasComparer struct {
	comparer
	client clientModel
	python string
	exact  bool

	program kerasProgram
}

func (k *kerasComparer) setMode(mode string) func(string) error {
	return func(string) error {
		if k.mode != "window" && k.mode != mode {
			return fmt.Errorf("it cannot be combined with -%s", k.mode)
		}
		k.mode = mode
		return nil
	}
}

func (k *kerasComparer) compare(ctx context.Context, env *harness.Env) (Comparison, error) {
	if err := errors.Join(k.resolve(), k.client.check(k.model)); err != nil {
		return k.result, err
	}
	if err := k.prepare(ctx, env); err != nil {
		return k.result, err
	}
	sources, err := harness.Sources(ctx)
	if err != nil {
		return k.result, err
	}
	k.program = kerasProgram{k.python, strings.Fields(env.Args[0]), sources, k.bench.program}
	one, many, err := k.sides(ctx)
	if err != nil {
		return k.result, err
	}
	if k.job, k.oneJob = many.job, one.job; many.checkpoints == "" {
		err = k.compareJobs(ctx)
	} else {
		err = k.compareFed(ctx, one, many)
	}
	return k.result, err
}

// planning returns the arguments of fit that plan the cluster's job.
func (k *kerasComparer) planning() fitOptions {
	if k.exact || k.machines == 1 {
		return fitOptions{}
	}
	return fitOptions{"machines": k.machines, "link": fmt.Sprintf("%gMbit", k.link/1e6)}
}

// sides returns the jobs that the program writes for one machine and for the cluster.
func (k *kerasComparer) sides(ctx context.Context) (one, many side, err error) {
	if len(k.planning()) == 0 {
		one, err = k.program.capture(ctx, k.dir, fitOptions{})
		return one, one, err
	}
	if !k.hasBaseline() {
		many, err = k.program.capture(ctx, k.dir, k.planning())
		return many, many, err
	}
	var beside sync.WaitGroup
	var oneErr error
	beside.Go(func() { one, oneErr = k.program.capture(ctx, k.dir, fitOptions{}) })
	many, err = k.program.capture(ctx, k.dir, k.planning())
	beside.Wait()
	return one, many, errors.Join(oneErr, err)
}

// compareFed measures the program itself on both sides.
func (k *kerasComparer) compareFed(ctx context.Context, one, many side) error {
	if len(k.oneFields) > 0 || k.isBeside {
		return errors.New("a program with a feed can have neither -set-alone nor -beside")
	}
	if err := k.measureGains(ctx, one, many); err != nil {
		return err
	}
	oneJob, err := one.job.parse()
	if err != nil {
		return err
	}
	manyJob, err := many.job.parse()
	if err != nil {
		return err
	}
	k.describeSetting(manyJob)
	k.note("%v.", k.client)

	if k.hasBaseline() {
		w, err := k.feed(ctx, fedTrial{k.loneModel(), k.client, k.program, fitOptions{}, one.job, false})
		if err != nil {
			return fmt.Errorf("one machine: %w", err)
		}
		k.note("One machine, global batch %d: %s. Busy: %s.", oneJob.Batch.Global, describe(w.full), w.busy)
		k.result.Step.One = forSamples(w.step, oneJob, manyJob)
	}

	standby := k.mode == "standby"
	w, err := k.feed(ctx, fedTrial{k.model, k.client, k.program, k.planning(), many.job, standby})
	if err != nil {
		return err
	}
	k.note("Cluster: %s. Busy: %s.", describe(w.full), w.busy)
	k.result.Step.Cluster = w.step
	if standby {
		k.result.Choice = &Choice{w.full[len(w.full)-1].world, w.standbyAfter, w.step}
		k.note("Cluster: %v.", k.result.Choice)
	}
	return nil
}
