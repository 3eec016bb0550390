package program

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// Version is the version of the format that this package reads and writes.
const Version = 1

// A File describes a model by its state and its steps. The initial state lies beside it in a safetensors file, under
// the names of the variables.
type File struct {
	Version int        `json:"version"`
	State   []Variable `json:"state"`
	Steps   []Step     `json:"steps"` // at most one for each kind and batch size
}

// A Variable is a tensor that persists from step to step.
type Variable struct {
	Name           string `json:"name"` // unique in the file
	Shape          Shape  `json:"shape"`
	Role           Role   `json:"role"`
	IsLearningRate bool   `json:"learning_rate,omitempty"` // only for a scalar float with the role Optimizer

	Storage Storage `json:"storage,omitempty"`
}

// A Storage says how a variable is kept between steps. Without one, an element of float32 takes four bytes, and so does
// each byte of any other type.
type Storage string

// The kinds of storage.
const (
	// BFloat16 and Float16 keep a variable of float32 in 16 bits. A step reads it as float32, and its next value is
	// rounded as by [Storage.Narrow].
	BFloat16 Storage = "bfloat16"
	Float16  Storage = "float16"
	// Packed keeps a variable of another type than float32 in that type.
	Packed Storage = "packed"
)

// IsHalf reports whether the storage is a float of 16 bits.
func (s Storage) IsHalf() bool { return s == BFloat16 || s == Float16 }

// A Role says what a variable is for.
type Role string

// The roles.
const (
	Trainable Role = "trainable" // a weight that an optimizer updates; a float
	Weight    Role = "weight"    // any other weight, such as a moving mean
	Frozen    Role = "frozen"    // a weight of float32 that no step changes, and that is no part of a training state
	Optimizer Role = "optimizer" // a moment, counter or learning rate
	Seed      Role = "seed"      // the state of a random generator
	Metric    Role = "metric"    // reset to its initial value before each epoch and evaluation
)

// A Step is a function of a whole batch: (state..., batch tensors...) → (next state..., logs..., violations...).
// It takes and returns all variables, in the order of File.State. At least one batch tensor has BatchSize samples on
// axis 0.
type Step struct {
	Kind      Kind     `json:"kind"`
	BatchSize int      `json:"batch_size"`
	Logs      []string `json:"logs"` // the unique names of the outputs that follow the state
	// Results is the number of the last logs that go to the writer of a feed as they are. They may have any size, and
	// are no part of a state or a history. A job that pools batches gives each a first axis, with a row for each batch.
	Results int `json:"results,omitempty"`
	// Assertions has a message for each output after the logs, a float32 scalar. The step fails unless all are 0.
	Assertions []string `json:"assertions,omitempty"`
	// Pooled lists the gradients, which are float32 results of operations. In a job that pools several batches, each
	// of their users gets the sum over all batches. Other jobs ignore the list.
	Pooled   []Value   `json:"pooled,omitempty"`
	Function *Function `json:"function"`
}

// A Kind says when a step runs.
type Kind string

// The kinds of steps.
const (
	Train Kind = "train"
	Test  Kind = "test"
)

// Step returns the step of a kind for a batch size, or nil if the file has none.
func (f *File) Step(kind Kind, batchSize int) *Step {
	for i := range f.Steps {
		if step := &f.Steps[i]; step.Kind == kind && step.BatchSize == batchSize {
			return step
		}
	}
	return nil
}

// Check returns an error unless the file is valid: its variables, the signatures of its steps, and their functions.
func (f *File) Check() error {
	if err := checkVersion(f.Version); err != nil {
		return err
	}
	state, err := f.checkState()
	if err != nil {
		return err
	}
	type key struct {
		kind      Kind
		batchSize int
	}
	seen := map[key]bool{}
	var c checker
	for i := range f.Steps {
		step := &f.Steps[i]
		if step.Kind != Train && step.Kind != Test {
			return fmt.Errorf("step %d: the kind is %.40q, want train or test", i, step.Kind)
		}
		if seen[key{step.Kind, step.BatchSize}] {
			return fmt.Errorf("two %s steps for batch size %d", step.Kind, step.BatchSize)
		}
		seen[key{step.Kind, step.BatchSize}] = true
		err := step.check(&c, state)
		if err == nil {
			err = step.checkFrozen(f.State)
		}
		if err != nil {
			return fmt.Errorf("%s step for batch size %d: %w", step.Kind, step.BatchSize, err)
		}
	}
	return nil
}

func checkVersion(version int) error {
	if version > Version {
		return fmt.Errorf("the format version is %d, but this dlnode reads only %d: upgrade dlnode", version, Version)
	}
	if version != Version {
		return fmt.Errorf("the format version is %d, want %d", version, Version)
	}
	return nil
}

// checkState checks the variables and returns their shapes.
func (f *File) checkState() ([]Shape, error) {
	names, shapes := make([]string, len(f.State)), make([]Shape, len(f.State))
	for i, v := range f.State {
		names[i], shapes[i] = v.Name, v.Shape
	}
	if err := checkNames("variable", names); err != nil {
		return nil, err
	}
	for _, v := range f.State {
		if err := v.check(); err != nil {
			return nil, fmt.Errorf("variable %q: %w", v.Name, err)
		}
	}
	return shapes, nil
}

func (v Variable) check() error {
	if err := v.Shape.check(); err != nil {
		return err
	}
	if roles := []Role{Trainable, Weight, Frozen, Optimizer, Seed, Metric}; !slices.Contains(roles, v.Role) {
		return fmt.Errorf("the role is %.40q, want one of %v", v.Role, roles)
	}
	if v.Role == Trainable && !v.Shape.Type.IsFloat() {
		return fmt.Errorf("a trainable weight is %v, want a float", v.Shape)
	}
	if v.Role == Frozen && (v.Shape.Type != Float32 || v.Shape.Len() == 0) {
		return fmt.Errorf("a frozen weight is %v, want float32 with some elements", v.Shape)
	}
	if err := v.checkStorage(); err != nil {
		return err
	}
	if v.IsLearningRate && (v.Role != Optimizer || !v.Shape.Type.IsFloat() || v.Shape.Rank() != 0) {
		return errors.New("a learning rate must be a scalar float with the role optimizer")
	}
	return nil
}

func (v Variable) checkStorage() error {
	switch isFloat32 := v.Shape.Type == Float32; {
	case v.Storage == "":
	case isFloat32 && !v.Storage.IsHalf():
		return fmt.Errorf("the storage is %.40q, want %s or %s for float32", v.Storage, BFloat16, Float16)
	case !isFloat32 && v.Storage != Packed:
		return fmt.Errorf("the storage is %.40q, want %s for %v", v.Storage, Packed, v.Shape.Type)
	case isFloat32 && (v.Role == Metric || v.IsLearningRate):
		return errors.New("a metric or a learning rate cannot be stored in 16 bits")
	}
	return nil
}

// check checks a step of a model whose variables have the shapes state.
func (s *Step) check(c *checker, state []Shape) error {
	if err := inRange("batch_size", s.BatchSize, 1, MaxElements); err != nil {
		return err
	}
	if err := checkNames("log", s.Logs); err != nil {
		return err
	}
	if err := inRange("results", s.Results, 0, len(s.Logs)); err != nil {
		return err
	}
	if err := checkNames("assertion", s.Assertions); err != nil {
		return err
	}
	outputs, err := c.function(s.Function)
	if err != nil {
		return err
	}
	inputs, n := s.Function.Inputs, len(state)
	if len(inputs) <= n {
		return fmt.Errorf("%d inputs, want %d variables and at least one batch tensor", len(inputs), n)
	}
	if len(outputs) != n+len(s.Logs)+len(s.Assertions) {
		const text = "%d outputs, want %d variables and %d logs, and %d for assertions"
		return fmt.Errorf(text, len(outputs), n, len(s.Logs), len(s.Assertions))
	}
	for i, violations := range outputs[n+len(s.Logs):] {
		if !violations.Equal(Float32.Of()) {
			return fmt.Errorf("the output of assertion %d is %v, want a float32 scalar", i, violations)
		}
	}
	if err := s.checkPooled(); err != nil {
		return err
	}
	hasSamples := func(batch Shape) bool { return batch.Rank() > 0 && batch.Dims[0] == s.BatchSize }
	if !slices.ContainsFunc(inputs[n:], hasSamples) {
		return fmt.Errorf("input %d is %v, want %d samples on axis 0 of some batch tensor", n, inputs[n], s.BatchSize)
	}
	return cmp.Or(sameShapes("input", inputs[:n], state), sameShapes("output", outputs[:n], state))
}

// checkFrozen returns an error unless a valid step returns each frozen variable as it has got it.
func (s *Step) checkFrozen(state []Variable) error {
	for i, v := range state {
		if v.Role == Frozen && s.Function.Outputs[i] != Value(i) {
			return fmt.Errorf("it changes the frozen variable %q", v.Name)
		}
	}
	return nil
}

// checkPooled checks the list of gradients, given a valid function.
func (s *Step) checkPooled() error {
	if len(s.Pooled) == 0 {
		return nil
	}
	shapes := s.Function.Shapes()
	for _, v := range s.Pooled {
		if int(v) < len(s.Function.Inputs) || int(v) >= len(shapes) || shapes[v].Type != Float32 {
			return fmt.Errorf("the pooled value %d is no float32 result of an operation", v)
		}
	}
	return nil
}

// Violation returns the message of the first assertion that has failed as an error, given outputs that end with the
// violations.
func Violation(assertions []string, outputs []Tensor) error {
	for i, violations := range outputs[len(outputs)-len(assertions):] {
		if Elements[float32](violations)[0] != 0 {
			return errors.New(assertions[i])
		}
	}
	return nil
}

// checkNames checks that names are printable, distinct and not empty.
func checkNames(what string, names []string) error {
	seen := map[string]bool{}
	for i, name := range names {
		if err := checkText(name); err != nil {
			return fmt.Errorf("the name of %s %d %w", what, i, err)
		}
		if name == "" {
			return fmt.Errorf("%s %d has no name", what, i)
		}
		if seen[name] {
			return fmt.Errorf("two %ss have the name %q", what, name)
		}
		seen[name] = true
	}
	return nil
}
