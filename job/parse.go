package job

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Load reads and parses a job file.
func Load(path string) (*Job, error) {
	data, err := files.ReadFile(path, files.MaxText)
	if err != nil {
		return nil, fmt.Errorf("job: %w", err)
	}
	return Parse(path, data)
}

// Parse parses and validates a job; file is its name in error messages. The error is an [Errors] that lists every problem.
// The job must name its data; for data in memory, use [ParseWithoutData].
func Parse(file string, data []byte) (*Job, error) { return Standard().Parse(file, data) }

// ParseWithoutData is like [Parse] for a program that passes its own samples to train.NewTask. The job needs no data
// section.
func ParseWithoutData(file string, text []byte) (*Job, error) {
	return Standard().parse(file, text, numerics.Newest, func(field string) bool { return field == "data" })
}

// Parse parses and validates a job, using the registry's kinds.
func (r Registry) Parse(file string, data []byte) (*Job, error) {
	return r.parse(file, data, numerics.Newest, func(string) bool { return false })
}

// Restore parses a canonical form. The file paths in data and weights may be missing, since Canonical omits them, and a job
// built in Go for in-memory data has no data section. Values of which [Job.Complete] only warns are accepted, so Name
// may be any text.
func (r Registry) Restore(canonical []byte) (*Maths, error) {
	const file = "job.json"
	root, err := Tree(file, canonical)
	if err != nil {
		return nil, err
	}
	withoutNull(root, "data")
	j, err := r.parseTree(file, root, numerics.V2, func(field string) bool {
		return within(field, "data") || within(field, "weights") || isTolerated(field)
	})
	if err != nil {
		return nil, err
	}
	return &j.Maths, nil
}

// withoutNull removes a field of a map if its value is null.
func withoutNull(n *yaml.Node, name string) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name && n.Content[i+1].Tag == "!!null" {
			n.Content = slices.Delete(n.Content, i, i+2)
			return
		}
	}
}

// Restore parses the output of [Maths.Canonical].
func Restore(canonical []byte) (*Maths, error) { return Standard().Restore(canonical) }

// ParseData parses a data section on its own, such as mnist or image_folder: {path: photos}.
func ParseData(text string) (Section, error) {
	j, err := Standard().parse("dataset", []byte("data:\n  "+strings.ReplaceAll(text, "\n", "\n  ")), numerics.Newest,
		func(field string) bool { return !within(field, "data") })
	if err != nil {
		return nil, err
	}
	if j.Data == nil {
		problem := `"none" is not a dataset (want ` + Standard().Datasets.wanted() + ")"
		return nil, Errors{{Field: "data", Problem: problem}}
	}
	return j.Data, nil
}

// parse parses a job. version is the default of the numerics field. Fields for which exempt returns true are not validated.
func (r Registry) parse(file string, data []byte, version int, exempt func(field string) bool) (*Job, error) {
	root, err := Tree(file, data)
	if err != nil {
		return nil, err
	}
	return r.parseTree(file, root, version, exempt)
}

// parseTree is like parse for a YAML tree.
func (r Registry) parseTree(file string, root *yaml.Node, version int, exempt func(field string) bool) (*Job, error) {
	j, zeros, err := r.read(file, root, version, exempt, false)
	if err != nil || !zeros {
		return j, err
	}
	return r.withOctal(j, root, exempt), nil
}

// read decodes and validates a job. For octal and zeros, see [decoder].
func (r Registry) read(file string, root *yaml.Node, version int, exempt func(field string) bool, octal bool) (j *Job, zeros bool, err error) {
	d := &decoder{source: source{file: file, lines: map[string]int{"": root.Line}}, reg: r, octal: octal}
	j = r.Default()
	j.Numerics = version
	if search := d.search(root); search != nil {
		d.fail(search.Line, SearchSection, "this is a search file, not a job; run it with %s", advice.Dlnode("tune", file))
	} else {
		d.fields("", root, reflect.ValueOf(j).Elem())
		d.dropDefaultOptimizer(j)
		d.setRate(j)
		d.setBalanced(j)
		d.validate(j, exempt)
	}
	j.source = d.source
	if err := d.errs.sorted(); err != nil {
		return nil, d.zeros, err
	}
	return j, d.zeros, nil
}

// deriveSizes sets the microbatch size and the number of virtual workers, unless the job has them.
func (m *Maths) deriveSizes(hasMicrobatch, hasWorkers bool) {
	if !hasMicrobatch && m.Batch.Pooled > 0 {
		m.Batch.Microbatch = m.Batch.Global
	} else if !hasMicrobatch && m.Batch.Global > 0 {
		m.Batch.Microbatch = m.Sync.microbatch(m.Batch.Global, min(defaultMicrobatch, m.Batch.Global))
	}
	if !hasWorkers && m.Sync != nil && m.Sync.LocalSteps == 1 && m.Batch.Microbatch > 0 {
		m.Sync.VirtualWorkers = max(m.Batch.Microbatches(), m.Batch.Pooled)
	}
}

// validate fills in dependent defaults, validates the job and adds line numbers to the errors. Fields that could not be
// decoded are skipped.
func (d *decoder) validate(j *Job, exempt func(field string) bool) {
	broken := d.errs
	_, hasMicrobatch := d.lines["batch.microbatch"]
	_, hasWorkers := d.lines["sync.virtual_workers"]
	j.deriveSizes(hasMicrobatch, hasWorkers)
	if d.lines["checkpoint.every_steps"] > 0 && d.lines["checkpoint.every_minutes"] == 0 {
		j.Checkpoint.EveryMinutes = 0
	}
	c := &checker{reg: d.reg, skip: func(path string) bool {
		for _, e := range broken {
			if within(e.Field, path) || within(path, e.Field) && e.Field != "" {
				return true
			}
		}
		if path == "data" && d.withoutData {
			return true
		}
		return exempt(path)
	}}
	c.job(j)
	for _, e := range c.errs {
		e.File, e.Line = d.file, d.line(e.Field)
		d.errs = append(d.errs, e)
	}
}
