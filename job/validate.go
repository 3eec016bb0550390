package job

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// FieldError describes an invalid field of a section. [Section.Validate] returns one, or several joined by errors.Join.
type FieldError = field.Error

// Validate checks a job built in Go against the [Standard] registry. The error is an [Errors] without file names and line
// numbers. Jobs returned by Parse are already validated.
//
// Validate fills in no defaults, and requires Data. To check a job as package train does, use [Job.Complete].
func (j *Job) Validate() error { return Standard().Validate(j) }

// Validate checks a job against the registry.
func (r Registry) Validate(j *Job) error {
	c := &checker{reg: r, skip: func(string) bool { return false }}
	c.job(r.named(j))
	return c.errs.sorted()
}

// checker validates the values of a decoded job.
type checker struct {
	reg  Registry
	skip func(path string) bool // whether a field already has an error or is exempt
	errs Errors
}

// check records errors in the fields of the section at path.
func (c *checker) check(path string, errs ...error) {
	for _, err := range field.List(errors.Join(errs...)) {
		if e, ok := err.(*field.Error); ok {
			c.add(join(path, e.Field), e.Problem(), err)
		} else {
			c.add(path, err.Error(), err)
		}
	}
}

// add records an error, unless the field already has one.
func (c *checker) add(path, problem string, cause error) {
	if !c.skip(path) {
		c.errs = append(c.errs, &Error{Field: path, Problem: problem, Cause: cause})
	}
}

// plainName does not bound the length, since a counted repetition of these classes takes milliseconds to compile.
var plainName = regexp.MustCompile(`^[\pL\pN][\pL\pM\pN._-]*$`)

func isPlainName(name string) bool {
	return plainName.MatchString(name) && utf8.RuneCountInString(name) <= 64
}

// job checks everything, in the order of the fields.
func (c *checker) job(j *Job) {
	const wantName = "1 to 64 letters, digits, '.', '_' or '-', starting with a letter or digit"
	c.check("", field.Check(isPlainName(j.Name), "name", j.Name, wantName))
	c.section("data", j.Data, c.reg.Datasets)
	if j.Augment != nil {
		c.check("augment", j.Augment.Validate())
	}
	if j.Pretrained != nil {
		c.pretrained(j)
	}
	if len(j.Model) == 0 && !j.NeedsExpansion() && j.Program == nil {
		c.check("", field.Missing("model", "a list of %s", field.Either(c.reg.Layers.Kinds())))
	}
	for i, layer := range j.Model {
		c.section(layerPath(i), layer, c.reg.Layers)
	}
	if j.Weights != nil && j.Pretrained == nil {
		c.check("weights", j.Weights.validate())
	}
	if j.Lora != nil {
		c.check("lora", j.Lora.Validate())
		c.check("", field.Check(j.TrainableFrom == "", "trainable_from", j.TrainableFrom, "lora.trainable instead when lora is set"))
	}
	if j.Program != nil {
		c.program(j)
	} else {
		c.objective(j)
		c.withoutProgram(j)
	}
	if j.SparseOptimizer != nil {
		c.section("sparse_optimizer", j.SparseOptimizer, c.reg.Optimizers)
	}
	c.check("", field.Check(j.ClipNorm >= 0 && !math.IsInf(j.ClipNorm, 0), "clip_norm", j.ClipNorm, "a number above 0, or 0 for no limit"))
	c.check("", field.OneOf("precision", cmp.Or(j.Precision, "float32"), "float32", nn.Int8))
	c.check("", field.OneOf("definitions", cmp.Or(j.Definitions, OwnDefinitions), OwnDefinitions, KerasDefinitions))
	if j.KerasBackend != "" {
		c.check("", field.OneOf("keras_backend", j.KerasBackend, nn.KerasBackends()...))
		const want = "definitions: keras with this field"
		c.check("", field.Check(j.FollowsKeras(), "keras_backend", j.KerasBackend, want))
	}
	c.batch(j.Batch)
	c.pooled(j)
	c.shuffle(j)
	c.sync(j)
	c.feed(j)
	c.check("", field.AtLeast("epochs", j.Epochs, 1), field.AtLeast("steps_per_epoch", j.StepsPerEpoch, 0))
	c.monitors(j)
	c.check("", field.OneOf("on_nonfinite", j.OnNonfinite, "stop", "skip"))
	c.check("", field.Between("numerics", numerics.Of(j.Numerics), numerics.Oldest, numerics.Newest))
	c.running(&j.Running)
}

func layerPath(i int) string { return fmt.Sprintf("model[%d]", i) }

// objective checks the loss, its options and the metrics.
func (c *checker) objective(j *Job) {
	if len(j.Outputs) > 0 {
		c.outputs(j)
		return
	}
	c.output("", &j.Objectives()[0])
	c.check("", field.Check(!j.BalanceClasses || len(j.ClassWeight)+len(j.ClassWeightByName) == 0, "balance_classes", true, "false when class_weight is set"))
}

// output checks the loss, the loss options and the metrics of one output.
func (c *checker) output(section string, o *Output) {
	if o.Loss == "" {
		c.check(section, field.Missing("loss", "%s", field.Either(c.reg.Losses)))
	} else {
		c.check(section, field.OneOf("loss", o.Loss, c.reg.Losses...))
	}
	s := o.LabelSmoothing
	c.check(section, field.Check(s == 0 || s > 0 && s < 1 && strings.HasSuffix(o.Loss, "crossentropy"),
		"label_smoothing", s, "0, or a fraction below 1 with a cross-entropy loss"))
	c.check(section, field.Check(!o.ClipProbabilities || nn.LossOf(o.Loss).Activation != "",
		"clip_probabilities", true, "false without a cross-entropy loss"))
	for i, w := range o.ClassWeight {
		c.check(section, field.Check(w >= 0 && w <= math.MaxFloat32, fmt.Sprintf("class_weight[%d]", i), w, "a number of at least 0"))
	}
	for _, name := range slices.Sorted(maps.Keys(o.ClassWeightByName)) {
		w := o.ClassWeightByName[name]
		c.check(section, field.Check(w >= 0 && w <= math.MaxFloat32, "class_weight_by_name."+name, w, "a number of at least 0"))
	}
	c.check(section, field.Check(len(o.ClassWeight) == 0 || len(o.ClassWeightByName) == 0, "class_weight", o.ClassWeight, "none when class_weight_by_name is set"))
	for i, m := range o.Metrics {
		path := fmt.Sprintf("metrics[%d]", i)
		known := field.OneOf(path, nn.MetricKind(m), c.reg.Metrics...)
		c.check(section, cmp.Or(known, nn.CheckMetricArgument(path, m)),
			field.Check(!slices.Contains(o.Metrics[:i], m), path, m, "each metric once"))
	}
}

func (c *checker) batch(b Batch) {
	c.check("batch", field.Between("global", b.Global, 1, maxGlobalBatch))
	if b.Global < 1 || c.skip("batch.global") {
		c.check("batch", field.AtLeast("microbatch", b.Microbatch, 1))
		return
	}
	c.check("batch", field.Check(b.Microbatch >= 1 && b.Microbatch <= b.Global, "microbatch", b.Microbatch, "1 to batch.global = %d", b.Global))
}

// shuffle checks the order of the samples.
func (c *checker) shuffle(j *Job) {
	hasShards := j.Shuffle == ShuffleShards
	c.check("",
		field.OneOf("shuffle", cmp.Or(j.Shuffle, ShuffleGlobal), ShuffleGlobal, ShuffleShards, ShuffleNone),
		field.AtLeast("shuffle_window", j.ShuffleWindow, 0),
		field.Check(j.ShuffleWindow <= 0 || hasShards, "shuffle_window", j.ShuffleWindow, "0 unless shuffle is shards"))
}

// monitors checks the validation split, early stopping and reduce_on_plateau.
func (c *checker) monitors(j *Job) {
	if v := j.Validation; v != nil {
		c.check("validation", field.Check(v.Split > 0 && v.Split < 1, "split", v.Split, "a fraction above 0 and below 1; validation: none disables validation"))
	}
	if r := j.ReduceOnPlateau; r != nil {
		c.check("reduce_on_plateau",
			c.monitor(j, r.Monitor),
			field.Check(r.Factor > 0 && r.Factor < 1, "factor", r.Factor, "a number above 0 and below 1"),
			field.AtLeast("patience", r.Patience, 1),
			field.AtLeast("cooldown", r.Cooldown, 0),
			field.AtLeast("min_delta", r.MinDelta, 0),
			field.AtLeast("min_lr", r.MinLR, 0),
			field.OneOf("mode", r.Mode, "auto", "min", "max"))
	}
	if e := j.EarlyStopping; e != nil {
		c.check("early_stopping",
			c.monitor(j, e.Monitor),
			field.AtLeast("patience", e.Patience, 0),
			field.AtLeast("start_from_epoch", e.StartFromEpoch, 0),
			field.AtLeast("min_delta", e.MinDelta, 0),
			field.OneOf("mode", e.Mode, "auto", "min", "max"))
	}
}

// monitor checks that the monitored metric is computed after each epoch.
func (c *checker) monitor(j *Job, name string) error {
	if c.skip("metrics") || c.skip("outputs") || c.skip("validation") {
		return nil
	}
	if j.Program != nil { // the task knows its logs
		return nil
	}
	training := j.Figures()
	var validation []string
	for _, m := range training {
		validation = append(validation, "val_"+m)
	}
	allowed := training
	ownSamples := j.Data == nil && c.skip("data")
	if j.Validation != nil || ownSamples || dataset.MayHoldOut(j.Data) { // the task checks that there is such a set
		allowed = append(validation, training...)
	}
	metric, needs := strings.TrimPrefix(name, "val_"), ""
	switch {
	case slices.Contains(training, metric):
		needs = "validation: {split: 0.1}"
	case slices.Contains(c.reg.Metrics, nn.MetricKind(metric)) && metric != nn.ConfusionMatrix && len(j.Outputs) == 0:
		needs = "metrics: [" + metric + "]"
	}
	if needs != "" && !slices.Contains(allowed, name) {
		return field.Check(false, "monitor", name, "%s; %s needs %s", field.Either(allowed), name, needs)
	}
	return field.OneOf("monitor", name, allowed...)
}

func (c *checker) running(r *Running) {
	c.check("checkpoint",
		field.Check(r.Checkpoint.Dir != "", "dir", r.Checkpoint.Dir, "a directory"),
		field.AtLeast("every_steps", r.Checkpoint.EverySteps, 0),
		field.AtLeast("every_minutes", r.Checkpoint.EveryMinutes, 0),
		field.AtLeast("keep", r.Checkpoint.Keep, 0),
		field.AtLeast("replicas", r.Checkpoint.Replicas, 1))
	c.check("", field.AtLeast("min_nodes", r.MinNodes, 1))
}

// section validates a section and its nested layers.
func (c *checker) section(path string, s Section, f Family) {
	if s == nil {
		c.check("", field.Missing(path, "%s", f.wanted()))
		return
	}
	at := join(path, s.Kind())
	for _, err := range field.List(s.Validate()) {
		if _, ok := err.(*field.Error); ok {
			c.check(at, err)
		} else {
			name, problem := fromText(s, err.Error())
			c.add(join(at, name), problem, err)
		}
	}
	if l, ok := s.(nn.Container); ok {
		for _, p := range l.Parts() {
			c.inside(join(at, p.Field), p.Layers)
		}
	}
}

// inside validates nested layers: a list, or the single layer in a field named layer.
func (c *checker) inside(path string, layers []nn.LayerSpec) {
	for i, l := range layers {
		at := fmt.Sprintf("%s[%d]", path, i)
		if strings.HasSuffix(path, ".layer") {
			at = path
		}
		c.section(at, l, c.reg.Layers)
	}
}

// fromText splits the message of a plain error, such as "units: too small", into the field name and the problem. The name
// is "" if the message does not start with a field of s.
func fromText(s Section, text string) (name, problem string) {
	name, problem, _ = strings.Cut(text, ": ")
	if top, _, _ := strings.Cut(name, "."); find(fieldsOf(indirect(s)), top) != nil {
		return name, problem
	}
	return "", text
}
