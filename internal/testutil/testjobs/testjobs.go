// Package testjobs holds the job files on which tests check that training is bit-identical. They are small enough to train in
// milliseconds. Together they use every layer, activation, loss, optimizer and schedule; a test in package step checks that.
//
//	layers.txt   one model for each kind and option of a layer
//	jobs/        complete jobs that combine training options
//	programs.go  jobs with a tensor program
//
// The digests of their final states are recorded in train/testdata/bits.txt.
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

// frame holds the fields that all layer jobs share. With 47 samples, a batch size of 20 and microbatches of 6, an epoch ends with a step
// of 7 samples, whose last microbatch has a single sample.
const frame = `seed: 7
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 20, microbatch: 6}
epochs: 2
checkpoint: {every_steps: 3}
`

// data holds the datasets that the titles in layers.txt refer to.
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
		if function != "linear" { // a no-op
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

// Whole returns the complete jobs in jobs/.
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
