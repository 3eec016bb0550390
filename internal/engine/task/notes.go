package task

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/dlnode/dlnode/dataset"
)

// Describe reports how the data were understood, and warns of likely mistakes. It may read the labels of the validation samples.
// start describes the initial weights, which come from a checkpoint if forked is set.
func (t *Task) Describe(start []dataset.Note, forked bool) ([]dataset.Note, error) {
	notes := append([]dataset.Note{{Text: t.partSizes()}}, start...)
	counts, held, err := t.countClasses()
	if err != nil {
		return nil, err
	}
	if counts != nil {
		notes = append(notes, dataset.Note{Text: classList(t.Train.Info(), counts)})
	}
	if t.Job.Validation != nil && dataset.HeldOut(t.AllData) > 0 {
		notes = append(notes, dataset.Note{Text: "the data have validation samples of their own: validation.split is not used"})
	}
	for _, n := range dataset.Notes(t.AllData) {
		if n.Skipped == 0 { // else SkippedText has it
			notes = append(notes, n)
		}
	}
	if s := dataset.SkippedText(t.AllData); s != "" {
		notes = append(notes, dataset.Note{Warning: true, Text: s})
	}
	return append(notes, t.warnings(counts, held, forked)...), nil
}

func (t *Task) partSizes() string {
	s := fmt.Sprintf("data: %s, %d samples to train on", t.Train.Info().Name, t.Train.Len())
	if t.Validation != nil {
		s += fmt.Sprintf(", %d for validation", t.Validation.Len())
	}
	if t.Test != nil {
		s += fmt.Sprintf(", %d to test", t.Test.Len())
	}
	return s
}

// countClasses returns how many training and validation samples each class has; nil without classes, or where
// the samples would have to be fetched.
func (t *Task) countClasses() (train, held []int, err error) {
	if t.Train.Info().Classes == 0 || dataset.Remote(t.AllData) {
		return nil, nil, nil
	}
	if train, err = dataset.ClassCounts(t.Train); err == nil && t.Validation != nil {
		held, err = dataset.ClassCounts(t.Validation)
	}
	return train, held, err
}

// maxListedClasses is how many classes a note lists.
const maxListedClasses = 12

// classList lists the classes with their training samples.
func classList(info dataset.Info, counts []int) string {
	var list []string
	for c, n := range counts[:min(len(counts), maxListedClasses)] {
		list = append(list, fmt.Sprintf("%s (%d)", info.ClassName(c), n))
	}
	if len(counts) > maxListedClasses {
		list = append(list, "…")
	}
	return fmt.Sprintf("%d classes: %s", len(counts), strings.Join(list, ", "))
}

const (
	// imbalance is how many times more samples the largest class may have than the smallest without a warning.
	imbalance = 20
	// fewOfAClass is the mean number of samples of a class below which some class may well have none.
	fewOfAClass = 5
	// fewSteps is the number of steps of an epoch below which there is a warning.
	fewSteps = 10
)

// warnings returns what is probably a mistake, given the samples of each class.
func (t *Task) warnings(train, held []int, forked bool) (all []dataset.Note) {
	warn := func(format string, args ...any) {
		all = append(all, dataset.Note{Warning: true, Text: fmt.Sprintf(format, args...)})
	}
	info := t.Train.Info()
	for _, part := range []struct {
		name   string
		counts []int
	}{{"training", train}, {"validation", held}} {
		lacks, samples := absent(info, part.counts), 0
		for _, n := range part.counts {
			samples += n
		}
		switch {
		case len(lacks) == 0:
		case samples < fewOfAClass*len(part.counts):
			warn("no %s sample is of class %s: there are only %d %[1]s samples", part.name, strings.Join(lacks, ", "), samples)
		default:
			warn("no %s sample is of class %s (are the samples sorted by class, and kept in their order?)", part.name, strings.Join(lacks, ", "))
		}
	}
	if len(train) > 1 && len(t.Job.ClassWeight) == 0 && !t.Job.BalanceClasses {
		least, most := slices.Index(train, slices.Min(train)), slices.Index(train, slices.Max(train))
		if train[least] > 0 && train[most] >= imbalance*train[least] {
			warn("class %s has %d times as many samples as %s (class_weight: balanced gives all classes the same weight)",
				info.ClassName(most), train[most]/train[least], info.ClassName(least))
		}
	}
	if table := info.Preprocess; table != nil && table.Table != nil && table.Table.PredictsAmounts() && slices.Contains(t.Job.Metrics, "accuracy") {
		warn("accuracy is the share of classes that are right, and the target is a number (metrics: [mean_absolute_error])")
	}
	if n := t.Model.OutputLen(); !info.Sequence && t.Job.Loss == "sparse_categorical_crossentropy" && n > info.Classes && info.Classes > 0 {
		warn("the model has an output for %d classes, and the data have %d (units of the last layer)", n, info.Classes)
	}
	if t.Job.Lora != nil && t.Job.Weights == nil && !forked {
		warn("most layers keep random values: lora is for models that are trained already (weights: FILE)")
	}
	for _, name := range t.idleInputs() {
		warn("no layer takes the input %s of the data (inputs: %s in the layer that is for it)", name, name)
	}
	if t.Job.Augment != nil {
		if _, warning := Augmentation(t.Job, info); warning != "" {
			warn("%s", warning)
		}
	}
	if n := t.StepsPerEpoch(); n < fewSteps && t.Plan.Global > 1 && t.Job.StepsPerEpoch == 0 {
		warn("few steps in an epoch: %d, of %d samples each (batch.global: a smaller batch gives more)", n, t.Plan.Global)
	}
	if text := t.idleEpochs(); text != "" {
		warn("%s", text)
	}
	return all
}

// idleInputs returns the names of the inputs that the data have and no layer takes. Data with one input have none.
func (t *Task) idleInputs() (names []string) {
	taken := map[string]bool{}
	for _, row := range t.Model.Summary() {
		for _, name := range row.Inputs {
			taken[name] = true
		}
	}
	for _, input := range t.Train.Info().Inputs {
		if !taken[input.Name] {
			names = append(names, input.Name)
		}
	}
	return names
}

// idleEpochs says which epochs can't learn anything since their learning rate is 0, "" if there are none. They come
// about when a run gets more epochs than its schedule has.
func (t *Task) idleEpochs() string {
	learning := sort.Search(t.Job.Epochs, func(epoch int) bool { // a schedule that has reached 0 stays there
		return t.Optimizer.LR(uint64(epoch)*t.StepsPerEpoch(), t.StepsPerEpoch()) == 0
	})
	if learning == t.Job.Epochs {
		return ""
	}
	return fmt.Sprintf("the learning rate is 0 after epoch %d of %d, where its schedule ends: later epochs learn nothing "+
		"(a new run: a schedule as long as the run; a run that has begun: --fork RUN with another --dir, and a schedule for the epochs to come)",
		learning, t.Job.Epochs)
}

// absent returns the names of up to five classes without samples.
func absent(info dataset.Info, counts []int) (names []string) {
	for c, n := range counts {
		if n == 0 && len(names) < 5 {
			names = append(names, info.ClassName(c))
		}
	}
	return names
}
