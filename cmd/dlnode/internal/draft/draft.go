// Package draft writes starter job files for dlnode init: a standard network, loss and split for the dataset, with comments on
// what to change.
package draft

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
)

// Data describes the dataset that a job is written for.
type Data struct {
	Name    string       // of the run
	File    string       // of the job
	Spec    dataset.Spec // reads the data
	Info    dataset.Info
	Samples int      // number of training and validation samples
	Held    bool     // the dataset has its own validation set
	Notes   []string // for the user to check
	Columns []string // of a table
	Takes   string   // upper estimate of the training time, such as "3 minutes"; "" if unknown
}

// Job returns the text of a job file.
func Job(d Data) string {
	b := &writer{}
	if c, ok := d.Spec.(*dataset.Corpus); ok {
		b.languageJob(d, c)
		return b.String()
	}
	b.header(d, summary(d), fmt.Sprintf("To test:     dlnode eval --job %s runs/%s", d.File, d.Name))
	b.data(d)
	b.line("")
	kind := kindOf(d)
	if kind == photos && d.Samples < fewImages {
		b.line("# Data augmentation, because the dataset is small. Remove transforms that can change the class, such as flips of digits.")
		b.line("augment: {horizontal_flip: true, rotation_range: 15, zoom_range: 0.1, width_shift_range: 0.1, height_shift_range: 0.1}")
		b.line("")
	}
	b.line("model:")
	for _, layer := range layers(d, kind) {
		b.line("  - %s", layer)
	}
	b.objective(d)
	b.line("")
	b.line("optimizer: {adam: {learning_rate: 0.001}} # try 0.003 and 0.0003")
	batch := batchFor(d.Samples, kind)
	b.line("batch: {global: %d, microbatch: %d} # enough microbatches for %d nodes", batch, max(1, batch/4), min(batch, 4))
	b.line("")
	b.line("# Early stopping ends training when the validation loss stops improving, and restores the best weights.")
	epochs, patience := lengthFor(d.Samples, batch, kind)
	b.line("epochs: %d", epochs)
	if d.Held {
		b.line("validation: {split: 0.2} # the dataset has its own validation set, which is used instead")
	} else {
		b.line("validation: {split: 0.2}")
	}
	b.line("early_stopping: {monitor: val_loss, patience: %d, restore_best: true}", patience)
	return b.String()
}

// kind is the modality of the samples.
type kind int

const (
	tabular kind = iota
	texts
	digits // small images
	photos
)

var (
	usualEpochs   = map[kind]int{tabular: 200, texts: 20, digits: 30, photos: 40}
	usualPatience = map[kind]int{tabular: 15, texts: 3, digits: 4, photos: 10}
)

// minSteps holds the minimum patience in steps, and the minimum training length as a multiple of it. The validation loss of
// photos is noisy, and text models first have to learn their embeddings.
var minSteps = map[kind]struct{ patience, times int }{photos: {400, 4}, texts: {100, 15}}

// lengthFor returns the number of epochs and the early stopping patience. Small datasets have short epochs, so they get more of
// them.
func lengthFor(samples, batch int, k kind) (epochs, patience int) {
	steps := max(1, samples*4/5/batch) // a fifth is held out for validation
	least := minSteps[k]
	n := (least.patience + steps - 1) / steps
	return max(usualEpochs[k], least.times*n), max(usualPatience[k], n)
}

const (
	smallSide    = 63   // pixels; grayscale images up to this size are treated like digits, and get two convolutions
	smallestSide = 4    // pixels; smaller inputs get no convolutions
	colourSide   = 32   // like smallSide, for colour images
	fewImages    = 5000 // with fewer images, a network overfits without augmentation
	fewPerInput  = 10   // with fewer samples per feature, a regression model needs L2 regularization
)

func kindOf(d Data) kind {
	input := d.Info.Input
	if len(d.Info.Inputs) > 1 { // the first input is the image
		input = d.Info.Inputs[0].Shape
	}
	switch {
	case vocabulary(d.Spec) > 0:
		return texts
	case len(input) < 2, len(input) > 3, slices.Min(input[:2]) < smallestSide:
		return tabular
	case input[0] > smallSide || input[0] > colourSide && len(input) == 3 && input[2] == 3:
		return photos
	}
	return digits
}

// vocabulary returns the vocabulary size of a text dataset, or 0 for other datasets.
func vocabulary(spec dataset.Spec) int {
	switch s := spec.(type) {
	case *dataset.IMDb:
		return s.NumWords
	case *dataset.TextFolder:
		return s.NumWords
	case *dataset.TextCSV:
		return s.NumWords
	}
	return 0
}

func summary(d Data) string {
	if d.Info.Classes > 0 {
		return fmt.Sprintf("classification with %d classes and %d training samples.", d.Info.Classes, d.Samples)
	}
	return fmt.Sprintf("regression with %d training samples.", d.Samples)
}

// batchFor returns a batch size that gives a few dozen steps per epoch, if there are enough samples. Tabular data gets a larger
// minimum, since the overhead of a step would otherwise exceed its computation.
func batchFor(samples int, k kind) int {
	batch := 16
	if k == tabular && samples >= 500 {
		batch = 32
	}
	for batch < 128 && samples/(2*batch) >= 40 {
		batch *= 2
	}
	return batch
}

// layers returns the network that the Keras guides use for this kind of data.
func layers(d Data, k kind) (all []string) {
	input := d.Info.Input
	switch k {
	case tabular:
		units := 64
		if d.Samples < 500 {
			units = 32
		}
		if len(input) > 1 {
			all = append(all, "flatten")
		}
		regularizer, why := "", ""
		if d.Info.Classes == 0 && fewPerInput*d.Info.InputLen() > d.Samples {
			regularizer, why = ", kernel_regularizer: {l2: 0.05}", " # L2 regularization, because there are few samples per feature"
		}
		all = append(all, fmt.Sprintf("dense: {units: %d, activation: relu%s}%s", units, regularizer, why))
		if d.Info.Classes > 0 { // dropout shifts the scale of activations, which biases a regression
			all = append(all, "dropout: {rate: 0.2}")
		}
		all = append(all, fmt.Sprintf("dense: {units: %d, activation: relu%s}", units/2, regularizer))
	case texts:
		const width = 32
		all = append(all, fmt.Sprintf("embedding: {input_dim: %d, output_dim: %d} # one vector per word", vocabulary(d.Spec), width),
			fmt.Sprintf("reshape: {target_shape: [%d, 1, %d]}", input[0], width),
			"global_average_pooling2d # averages the embeddings; to model word order, replace this line and the previous one with gru: {units: 32}",
			"dropout: {rate: 0.3}", "dense: {units: 32, activation: relu}")
	default:
		if parts := d.Info.Inputs; len(parts) > 1 {
			all = joinedLayers(parts, k)
			break
		}
		all = imageLayers(input, k)
	}
	switch n := d.Info.Classes; {
	case n == 2:
		return append(all, "dense: {units: 1, activation: sigmoid}")
	case n > 2:
		return append(all, fmt.Sprintf("dense: {units: %d, activation: softmax} # one unit per class", n))
	}
	return append(all, fmt.Sprintf("dense: {units: %d}", d.Info.Target))
}

// imageLayers returns the network for images, without its output layer.
func imageLayers(input []int, k kind) (all []string) {
	if len(input) == 2 {
		all = append(all, fmt.Sprintf("reshape: {target_shape: [%d, %d, 1]}", input[0], input[1]))
	}
	if k == photos {
		return append(all, photoLayers(input[0])...)
	}
	for _, n := range []int{32, 64} {
		all = append(all, fmt.Sprintf("conv2d: {filters: %d, kernel_size: 3, padding: same, activation: relu}", n), "max_pooling2d")
	}
	return append(all, "flatten", "dropout: {rate: 0.5}", "dense: {units: 128, activation: relu}")
}

// joinedLayers returns a network for rows with an image and other columns: one branch for each, and a shared head.
func joinedLayers(parts []dataset.Part, k kind) []string {
	all := imageLayers(parts[0].Shape, k)
	all[0] = strings.Replace(all[0], "{", "{inputs: "+Quote(parts[0].Name)+", ", 1)
	return append(all, "dense: {units: 32, activation: relu, name: from_picture}",
		fmt.Sprintf("dense: {units: 32, activation: relu, name: from_table, inputs: %s} # the other columns", parts[1].Name),
		"concat: {inputs: [from_picture, from_table]}", "dense: {units: 32, activation: relu}")
}

// photoLayers returns convolution blocks that halve the image until a few pixels per side remain. Without the first layer and
// He initialization, the loss often plateaus for the first few hundred steps.
func photoLayers(side int) []string {
	all := []string{"batch_normalization: {momentum: 0.9} # normalizes the input, so that training converges sooner"}
	for n := 16; side >= 8; side /= 2 {
		all = append(all, fmt.Sprintf("conv2d: {filters: %d, kernel_size: 3, padding: same, kernel_initializer: he_uniform, activation: relu}", min(n, 128)), "max_pooling2d")
		n *= 2
	}
	return append(all, "flatten", "dropout: {rate: 0.5}")
}

// writer writes the lines of a job.
type writer struct{ strings.Builder }

func (b *writer) line(format string, args ...any) { fmt.Fprintf(b, format+"\n", args...) }

// header writes the opening comments and the name. use is the command that uses the trained model.
func (b *writer) header(d Data, summary, use string) {
	b.line("# %s: %s\n# To train:    dlnode launch -n 1 --dir runs/%[1]s %[3]s", d.Name, summary, d.File)
	if d.Takes != "" {
		b.line("#              takes up to %s on the machine where dlnode init ran, if it is otherwise idle", d.Takes)
	}
	b.line("# %s\n# All fields:  dlnode job show %s\nname: %s\n", use, d.File, d.Name)
}

func (b *writer) objective(d Data) {
	switch n := d.Info.Classes; {
	case n == 2:
		b.line("loss: binary_crossentropy")
		b.line("metrics: [accuracy, auc]")
	case n > 2:
		b.line("loss: sparse_categorical_crossentropy")
		b.line("metrics: [accuracy]")
	default:
		b.line("loss: mean_squared_error")
		b.line("metrics: [mean_absolute_error]")
	}
}

// data writes the data section with the fields that differ from the defaults.
func (b *writer) data(d Data) {
	for _, n := range d.Notes {
		b.line("# %s.", n)
	}
	if len(d.Columns) > 0 {
		b.line("# The columns:")
		for _, c := range d.Columns[:min(len(d.Columns), maxColumns)] {
			b.line("#   %s", strings.Join(strings.Fields(c), " "))
		}
		if n := len(d.Columns) - maxColumns; n > 0 {
			b.line("#   and %d more", n)
		}
	}
	b.line("data:")
	b.line("  %s:", d.Spec.Kind())
	switch s := d.Spec.(type) {
	case *dataset.ImageFolder:
		b.line("    path: %s", Quote(s.Path))
		b.resize(s.Size, s.Color)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.TextFolder:
		b.line("    path: %s", Quote(s.Path))
		b.encoding(s.Encoding)
		b.words(s.NumWords, s.MaxLen)
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.CSV:
		b.rows(&s.Table)
		b.line("    target: %s # the column to predict", Quote(s.Target))
		if len(s.Pictures) > 0 {
			b.line("    images: %s # the column of image file names", Quote(s.Pictures[0]))
			b.resize(s.Size, s.Color)
		}
		if s.Missing != "error" {
			b.line("    missing: %s # how missing values are imputed; drop skips the row", s.Missing)
		}
		if len(s.Ignore) > 0 {
			quoted := make([]string, len(s.Ignore))
			for i, name := range s.Ignore {
				quoted[i] = Quote(name)
			}
			b.line("    ignore: [%s] # columns to exclude from the features", strings.Join(quoted, ", "))
		} else {
			b.line("    # ignore: [NAME] # columns to exclude from the features")
		}
		b.parts(s.TestSplit, s.OnBroken)
	case *dataset.NPZ:
		b.line("    path: %s", Quote(s.Path))
		b.line("    x: %s # the input array", Quote(s.X))
		b.line("    y: %s # the target array", Quote(s.Y))
		if s.XTest != "" {
			b.line("    x_test: %s # the test set, used by dlnode eval", Quote(s.XTest))
			b.line("    y_test: %s", Quote(s.YTest))
		}
		if s.Classes > 0 {
			b.line("    classes: %d", s.Classes)
		}
		if s.Scale != 1 {
			b.line("    scale: %v # inputs are divided by this value", s.Scale)
		}
	case *dataset.TextCSV:
		b.rows(&s.Table)
		b.line("    text: %s # the text column", Quote(s.Text))
		b.line("    label: %s # the column to predict", Quote(s.Label))
		b.words(s.NumWords, s.MaxLen)
		b.parts(s.TestSplit, s.OnBroken)
	}
}

func (b *writer) resize(size []int, color string) {
	b.line("    size: [%d, %d] # images are resized to this height and width", size[0], size[1])
	if color != "rgb" {
		b.line("    color: %s", color)
	}
}

func (b *writer) rows(t *dataset.Table) {
	b.line("    path: %s", Quote(t.Path))
	if !t.Header {
		b.line("    header: false # there is no header row; columns are named 1, 2, 3, …")
	}
	if t.Delimiter != "auto" {
		b.line("    delimiter: %s # the field separator", t.Delimiter)
	}
	b.encoding(t.Encoding)
}

func (b *writer) encoding(name string) {
	if name != "" {
		b.line("    encoding: %s", Quote(name))
	}
}

func (b *writer) words(vocabulary, length int) {
	b.line("    num_words: %d # vocabulary size; out-of-vocabulary words are skipped", vocabulary)
	b.line("    maxlen: %d # longer texts are truncated at the start", length)
}

const maxColumns = 40 // listed in the comments

func (b *writer) parts(testSplit float64, onBroken string) {
	if testSplit > 0 {
		b.line("    test_split: %v # fraction held out as the test set for dlnode eval", testSplit)
	}
	if onBroken != "fail" {
		b.line("    on_broken: %s # some samples are invalid", onBroken)
	}
}

// plain matches strings that need no quotes in YAML.
var plain = regexp.MustCompile(`^[\pL_./][\pL\pN_./-]*( [\pL\pN_./-]+)*$`)

// Quote formats a string as a YAML scalar, with quotes if necessary.
func Quote(text string) string {
	switch strings.ToLower(text) {
	case "true", "false", "yes", "no", "on", "off", "null", "none", "y", "n", ".nan", ".inf":
	default:
		if plain.MatchString(text) {
			return text
		}
	}
	quoted, err := json.Marshal(text)
	if err != nil {
		panic("draft: " + err.Error()) // strings can always be encoded
	}
	return string(quoted)
}
