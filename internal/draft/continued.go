package draft

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// This file writes the job that trains the model of a run further on another table. The job keeps the columns and the
// layers of that run, and gets the optimizer and the length of a first job.

// modelFields are the fields of a job that say what its model reads, computes and learns.
var modelFields = strings.Fields(`data augment model loss label_smoothing class_weight class_weight_by_name
	balance_classes metrics positive_class outputs`)

// An earlierJob is the job of a run that was trained from scratch on a table.
type earlierJob struct {
	run  string // as the user has named it
	job  *job.Job
	tree *yaml.Node // with only the modelFields
	text string     // of tree, and the weights field; set by setTable
}

// findEarlier returns the job of the run that a name refers to. It returns nil for another kind of run or model.
func findEarlier(name string) (*earlierJob, error) {
	found, findErr := locate.FindRun(name)
	if findErr != nil || !found.IsRun() || len(found.Entries) == 0 {
		return nil, nil // opening it as a published model reports the error
	}
	file := rundir.Of(found.Entries[len(found.Entries)-1].Path).JobFile()
	j, loadErr := job.Load(file)
	if loadErr != nil {
		return nil, nil // likewise; the run of a published model needs no job file
	}
	if _, isTable := j.Data.(*dataset.CSV); !isTable || j.Pretrained != nil {
		return nil, nil
	}
	text, err := files.ReadFile(file, files.MaxText)
	if err != nil {
		return nil, err
	}
	tree, err := job.Tree(file, text)
	if err != nil {
		return nil, err
	}
	keepFields(tree, func(name string) bool { return slices.Contains(modelFields, name) })
	return &earlierJob{run: filepath.ToSlash(name), job: j, tree: tree}, nil
}

// keepFields removes the other fields of a mapping, and the comments between its fields.
func keepFields(mapping *yaml.Node, keep func(name string) bool) {
	var kept []*yaml.Node
	for entry := range slices.Chunk(mapping.Content, 2) {
		entry[0].HeadComment, entry[0].FootComment = "", ""
		if keep(entry[0].Value) {
			kept = append(kept, entry...)
		}
	}
	mapping.Content, mapping.HeadComment, mapping.FootComment = kept, "", ""
}

// valueOf returns the value of a field in a mapping, or nil.
func valueOf(mapping *yaml.Node, name string) *yaml.Node {
	for entry := range slices.Chunk(mapping.Content, 2) {
		if entry[0].Value == name {
			return entry[1]
		}
	}
	return nil
}

// setTable writes the job's text with the files, the splits and the handling of invalid rows of a table.
func (e *earlierJob) setTable(t *dataset.CSV) error {
	data := valueOf(e.tree, "data")
	if data == nil || data.Kind != yaml.MappingNode || data.Content[1].Kind != yaml.MappingNode {
		return fmt.Errorf("the data section in the job of %s is not a map of fields", e.run)
	}
	fields := data.Content[1]
	replaced := strings.Fields(`path in_place periods test where encoding test_split on_broken missing
		date_order split_by_time split_by_group sample_weight`)
	keepFields(fields, func(name string) bool { return !slices.Contains(replaced, name) })
	dateOrder := t.DateOrder
	if dateOrder == "auto" { // the default
		dateOrder = ""
	}
	var own yaml.Node
	err := own.Encode(struct {
		Path      string  `yaml:"path"`
		InPlace   bool    `yaml:"in_place,omitempty"`
		Where     string  `yaml:"where,omitempty"`
		Encoding  string  `yaml:"encoding,omitempty"`
		TestSplit float64 `yaml:"test_split,omitempty"`
		OnBroken  string  `yaml:"on_broken"`
		Missing   string  `yaml:"missing"`
		DateOrder string  `yaml:"date_order,omitempty"`
		Time      string  `yaml:"split_by_time,omitempty"`
		Group     string  `yaml:"split_by_group,omitempty"`
		Weight    string  `yaml:"sample_weight,omitempty"`
	}{
		filepath.ToSlash(t.Path), t.InPlace, t.Where, t.Encoding, t.TestSplit, t.OnBroken, t.Missing,
		dateOrder, t.SplitByTime, t.SplitByGroup, t.SampleWeight,
	})
	if err != nil {
		return err
	}
	fields.Content = append(own.Content, fields.Content...)
	b := &writer{}
	encoder := yaml.NewEncoder(b)
	encoder.SetIndent(2)
	err = cmp.Or(encoder.Encode(e.tree), encoder.Close())
	b.line("weights: {from: %s} # with the preprocessing of that run", quote(e.run))
	e.text = b.String()
	return err
}

// isSparse reports whether the model has a sparse embedding.
func (e *earlierJob) isSparse() bool {
	return slices.ContainsFunc(e.job.Model, func(layer job.Section) bool {
		embedding, ok := layer.(*nn.Embedding)
		return ok && embedding.Sparse
	})
}

// embedsNumbers reports whether the model has a numeric embedding.
func (e *earlierJob) embedsNumbers() bool {
	return slices.ContainsFunc(e.job.Model, func(layer job.Section) bool {
		_, ok := layer.(*nn.NumericEmbedding)
		return ok
	})
}

// checkHints fails if the user asks for other columns than the run has.
func (e *earlierJob) checkHints(h dataset.Hints, spec *dataset.CSV) error {
	const text = "--%s: the model of %s keeps its columns, and has %q (omit the flag, or omit --from)"
	if targets := strings.Join(spec.ToPredict(), ","); h.Target != "" && h.Target != targets {
		return SettingError{fmt.Errorf(text, "target", e.run, targets)}
	}
	if h.NAValues != "" {
		const keeps = "--na-values: the model of %s keeps its markers (omit the flag, or omit --from)"
		return SettingError{fmt.Errorf(keeps, e.run)}
	}
	ids := slices.Clone(spec.IDs)
	for _, list := range spec.IDLists {
		ids = append(ids, list.Column)
	}
	isNew := func(name string) bool { return !slices.Contains(ids, name) }
	if h.IDs != "" && slices.ContainsFunc(strings.Split(h.IDs, ","), isNew) {
		return SettingError{fmt.Errorf(text, "ids", e.run, strings.Join(ids, ","))}
	}
	return nil
}

// continuing is ForFiles for a run on a table.
func (r Request) continuing(ctx context.Context, e *earlierJob, path string) (string, error) {
	if r.Optimizer != "" || r.Hints.Prompt != "" {
		const text = "--optimizer and --prompt need a published model, but %s is a run on a table"
		return "", SettingError{fmt.Errorf(text, e.run)}
	}
	spec := e.job.Data.(*dataset.CSV)
	if err := e.checkHints(r.Hints, spec); err != nil {
		return "", err
	}
	spec.Path, spec.Test, spec.TestSplit, spec.Periods = path, "", 0, nil
	spec.InPlace = urls.IsBucket(path) || spec.InPlace && parts.AreAt(path)
	spec.Where, spec.Encoding = cmp.Or(r.Hints.Where, spec.Where), cmp.Or(r.Hints.Encoding, spec.Encoding)
	spec.DateOrder = cmp.Or(r.Hints.DateOrder, spec.DateOrder)
	if spec.Missing == "error" { // any later table may have the first gap
		spec.Missing = "median"
	}
	g := &dataset.Guess{Spec: spec}
	rows, err := g.Divisible(ctx, r.Env)
	if err != nil {
		return "", err
	}
	if rows > 0 {
		spec.TestSplit = guess.TestSplit(rows)
	}
	if err := r.adapt(ctx, e, g); err != nil {
		return "", err
	}
	j, err := e.jobFor(spec)
	if err != nil {
		return "", err
	}
	env := task.DataEnv(j, r.Env)
	if env.Fitted, err = (run.Loader{Env: r.Env}).Inherited(ctx, j); err != nil {
		return "", err
	}
	d, err := r.read(ctx, g, env)
	if err != nil {
		return "", err
	}
	d.Earlier = e
	if err := e.setTable(spec); err != nil { // opening may have changed the splits
		return "", err
	}
	return r.networkText(ctx, d)
}
