// Package testjobs holds job files that tests train: the promise of the same bits is tested
// on them. They are small, so that a training takes milliseconds. Together they have every
// layer, activation, loss, optimizer and schedule in them; a test in package step checks
// that.
//
//	layers.txt   one model for each kind and option of a layer
//	jobs/        whole jobs, with all that belongs to a training
//
// The bits of their final states are recorded in train/testdata/bits.txt.
package testjobs

import (
	"cmp"
	"embed"
	"path"
	"strings"

	"github.com/dlnode/dlnode/nn"
)

// File is a job file.
type File struct {
	Name string // without spaces, for the names of tests and records
	Text []byte // YAML
}

//go:embed layers.txt
var layers string

//go:embed jobs
var jobs embed.FS

// frame has the fields that all jobs of layers share. Forty-seven samples in steps of
// twenty and microbatches of six end an epoch with a step of seven, and that with
// a microbatch of one sample.
const frame = `seed: 7
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 20, microbatch: 6}
epochs: 2
checkpoint: {every_steps: 3}
`

// data has the data sets that titles in layers.txt name.
var data = map[string]string{
	"classes": `data: {synthetic: {samples: 47, test_samples: 4, features: 60, classes: 3}}
`,
	"words": `data: {synthetic: {samples: 47, test_samples: 4, features: 12, classes: 3, vocabulary: 11}}
`,
}

// head turns the output of a layer into three classes.
const head = `  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
`

// Layers returns a job for each activation, and for each kind and option of a layer.
func Layers() (all []File) {
	for _, function := range nn.Activations() {
		if function != "linear" { // which is no operation
			all = append(all, layer(function, "classes", "  - dense: {units: 21, activation: "+function+"}"))
		}
	}
	for _, part := range strings.Split(layers, "\n-- ")[1:] {
		title, body, _ := strings.Cut(part, "\n")
		name, set, _ := strings.Cut(title, ": ")
		all = append(all, layer(name, cmp.Or(set, "classes"), strings.TrimRight(body, "\n")))
	}
	return all
}

func layer(name, set, model string) File {
	name = "layer-" + strings.ReplaceAll(name, " ", "-")
	return File{name, []byte("name: " + name + "\n" + frame + data[set] + "model:\n" + model + "\n" + head)}
}

// Whole returns the whole jobs.
func Whole() (all []File) {
	entries, err := jobs.ReadDir("jobs")
	if err != nil {
		panic("testjobs: " + err.Error())
	}
	for _, e := range entries {
		text, err := jobs.ReadFile(path.Join("jobs", e.Name()))
		if err != nil {
			panic("testjobs: " + err.Error())
		}
		all = append(all, File{strings.TrimSuffix(e.Name(), ".yaml"), text})
	}
	return all
}
