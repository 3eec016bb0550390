package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// checkOptimizers returns an error if the job's optimizers don't suit a model.
func (t *Task) checkOptimizers(model *nn.Model) error {
	j := t.Job
	dense, ok := j.Optimizer.(optim.Spec)
	if !ok {
		return errors.New("optimizer: missing")
	}
	if err := checkOptions(j); err != nil {
		return ConflictError{err}
	}
	if !t.evaluates { // its model may be frozen
		if err := checkSparse(j, model); err != nil {
			return ConflictError{err}
		}
	}
	all := slices.Concat(OptimizerWindows(model), tableWindows(model))
	if err := optim.CheckExcluded(dense, all); err != nil {
		return j.Blame("optimizer."+dense.Kind()+".exclude_from_weight_decay", err)
	}
	if sparse, ok := j.SparseOptimizer.(optim.Spec); ok {
		return j.Blame("sparse_optimizer."+sparse.Kind()+".exclude_from_weight_decay", optim.CheckExcluded(sparse, all))
	}
	return nil
}

// checkOptions returns an error if a field of the job's optimizer conflicts with another field.
func checkOptions(j *job.Job) error {
	switch section := "optimizer." + j.Optimizer.Kind(); {
	case j.ClipNorm != 0 && clipsTensors(j.Optimizer):
		return j.Blame(section+".clipnorm", errors.New("cannot be combined with clip_norm (remove one of them)"))
	case j.FollowsKeras() && usesEMA(j.Optimizer):
		const text = "is not supported with definitions: keras, since Keras averages differently (remove use_ema)"
		return j.Blame(section+".use_ema", errors.New(text))
	}
	return nil
}

// rowOptimizers are the optimizers that can update some rows of a table, and leave the others unchanged.
var rowOptimizers = []string{"adagrad", "adam", "adamw", "sgd"}

// A ConflictError says that fields of a job exclude each other, whatever the data is.
type ConflictError struct{ error }

func (e ConflictError) Unwrap() error { return e.error }

// checkSparse returns an error for the first field of a job that does not suit the sparse tables of its model.
func checkSparse(j *job.Job, model *nn.Model) error {
	const layer = "an embedding with sparse: true"
	hasTables, kind := len(model.SparseTables()) > 0, cmp.Or(j.SparseOptimizer, j.Optimizer).Kind()
	switch updatesRows := slices.Contains(rowOptimizers, kind); {
	case !hasTables && j.SparseOptimizer != nil:
		return j.Blame("sparse_optimizer", fmt.Errorf("has nothing to update: it needs %s that is trainable", layer))
	case !hasTables:
		return nil
	case !updatesRows && j.SparseOptimizer != nil:
		return j.Blame("sparse_optimizer", fmt.Errorf("%s cannot update %s (use %s)", kind, layer, field.Either(rowOptimizers)))
	case !updatesRows:
		const text = "%s cannot update %s (add a sparse_optimizer for it: %s)"
		return j.Blame("optimizer", fmt.Errorf(text, kind, layer, field.Either(rowOptimizers)))
	case j.SparseOptimizer != nil && usesEMA(j.SparseOptimizer):
		const text = "sparse tables are not averaged (remove the field; use_ema of optimizer averages the other layers)"
		return j.Blame("sparse_optimizer."+kind+".use_ema", errors.New(text))
	case j.ClipNorm != 0:
		return j.Blame("clip_norm", fmt.Errorf("is not supported with %s (remove clip_norm)", layer))
	case j.SparseOptimizer != nil && clipsTensors(j.SparseOptimizer):
		return j.Blame("sparse_optimizer."+kind+".clipnorm", errors.New("sparse tables are not clipped (remove clipnorm)"))
	case j.SparseOptimizer == nil && clipsTensors(j.Optimizer):
		const text = "is not supported with %s (remove clipnorm, or add a sparse_optimizer)"
		return j.Blame("optimizer."+kind+".clipnorm", fmt.Errorf(text, layer))
	case j.Sync != nil && j.Sync.LocalSteps > 1:
		return j.Blame("sync.local_steps", fmt.Errorf("must be 1 with %s", layer))
	}
	return nil
}

func usesEMA(optimizer job.Section) bool { return optim.New(optimizer.(optim.Spec), 0, 0).UsesEMA() }

func clipsTensors(optimizer job.Section) bool {
	return optim.New(optimizer.(optim.Spec), 0, 0).ClipsTensors()
}

// NewOptimizer returns an optimizer with the job's definitions, numerics version and clip_norm.
func (t *Task) NewOptimizer(spec optim.Spec, windows []optim.Window) optim.Optimizer {
	if t.Job.FollowsKeras() {
		return optim.OfKeras(spec, windows, t.Job.ClipNorm)
	}
	return optim.OfVersion(numerics.Of(t.Job.Numerics), spec, windows, t.Job.ClipNorm)
}

// setOptimizers sets Optimizer and TableOptimizers.
func (t *Task) setOptimizers() {
	j := t.Job
	build := func(spec optim.Spec, windows []optim.Window) optim.Optimizer {
		o := t.NewOptimizer(spec, windows)
		if t.HasPeriods() { // see RateOf
			return o
		}
		return o.ForRun(t.TotalSteps(), t.StepsPerEpoch())
	}
	t.Optimizer, t.TableOptimizers = build(j.Optimizer.(optim.Spec), OptimizerWindows(t.Trained)), nil
	for _, table := range tableWindows(t.Trained) {
		spec := cmp.Or(j.SparseOptimizer, j.Optimizer).(optim.Spec)
		t.TableOptimizers = append(t.TableOptimizers, build(spec, []optim.Window{table}))
	}
}

// OptimizerWindows describes how the optimizer updates each tensor of a model, except for its sparse tables. Batch
// statistics are treated like gradients: they are summed, averaged and applied in the same way.
func OptimizerWindows(m *nn.Model) (all []optim.Window) {
	for _, t := range m.Tensors() {
		if !t.Sparse {
			all = append(all, windowOf(t, t.Off))
		}
	}
	return all
}

// tableWindows describes each sparse table of a model as a vector of its own.
func tableWindows(m *nn.Model) (all []optim.Window) {
	for _, t := range m.SparseTables() {
		all = append(all, windowOf(t.Tensor, 0))
	}
	return all
}

// windowOf describes a tensor that begins at element lo.
func windowOf(t nn.Tensor, lo int) optim.Window {
	uses := map[nn.Use]optim.Use{nn.Weight: optim.Learned, nn.Frozen: optim.Kept, nn.Statistic: optim.Averaged}
	w := optim.Window{
		Lo:       lo,
		Hi:       lo + t.Len,
		Name:     t.Name,
		Axes:     len(t.Shape),
		Use:      uses[t.Use],
		Momentum: t.Momentum,
		L1:       t.Regularizer.L1,
		L2:       t.Regularizer.L2,
	}
	if w.Axes > 0 {
		w.Columns = t.Shape[w.Axes-1]
	}
	return w
}
