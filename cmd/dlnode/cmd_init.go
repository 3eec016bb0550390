package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/job"
)

// initFlags are the flags of dlnode init.
type initFlags struct {
	list           bool
	output, target string
	encoding       encodingFlag
	machines       int
}

func (m *Main) newInitCommand() *cobra.Command {
	var f initFlags
	c := &cobra.Command{
		Use:   "init DATA",
		Short: "Write a first job file for your data",
		Long: "Write a job file with comments for your data: a folder of pictures or texts with a folder for each\n" +
			"class, a table (CSV, TSV), arrays of NumPy, a published data set such as mnist, or an example (see\n" +
			"--list). Texts without classes, a file or a folder of them, get a language model, which continues\n" +
			"them. Network, loss and split are usual ones for such data. Check what the comments say, then train it.\n\n" +
			"With --machines, the job gets a batch and a sync section for a cluster of that size on an ordinary\n" +
			"network: a virtual worker for each machine, and local steps if the run is long enough for them.",
		Args: func(c *cobra.Command, args []string) error {
			if f.list {
				return takes()(c, args)
			}
			return takes("DATA")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if f.list {
				return m.listExamples()
			}
			return m.init(c.Context(), args[0], f)
		},
	}
	fl := c.Flags()
	fl.BoolVar(&f.list, "list", false, "list the examples and the published data sets")
	fl.StringVarP(&f.output, "output", "o", "job.yaml", "`file` to write, which must not exist; - is standard output")
	fl.StringVar(&f.target, "target", "", "`column` or array to predict (default the one that it probably is)")
	fl.IntVar(&f.machines, "machines", 1, "`number` of machines that the job is to suit; it still runs on any number")
	f.encoding.add(c)
	return c
}

func (m *Main) listExamples() error {
	t := tabwriter.NewWriter(m.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "EXAMPLE\tWHAT IT IS")
	for _, e := range examples.All() {
		fmt.Fprintf(t, "%s\t%s\n", e.Name, e.Title)
	}
	fmt.Fprintln(t, "\t\nDATA SET\t")
	for _, e := range dataset.List() {
		fmt.Fprintf(t, "%s\t%s\n", e.Name, e.Title)
	}
	return t.Flush()
}

func (m *Main) init(ctx context.Context, data string, f initFlags) error {
	if f.machines < 1 || f.machines > draft.MaxMachines {
		return usage("--machines: %d is not allowed (want 1 to %d)", f.machines, draft.MaxMachines)
	}
	makeJob, err := m.findSource(data, f)
	if err != nil {
		return err
	}
	if f.output != "-" { // before the data are read
		if _, err := os.Lstat(f.output); err == nil {
			return existsAlready(f.output)
		}
	}
	text, err := makeJob(ctx)
	if err != nil {
		return namesEncoding(err)
	}
	if _, err := job.Parse("the new job", []byte(text)); err != nil {
		return fmt.Errorf("%w\nThis is a bug in dlnode init, please report it", err)
	}
	if f.output == "-" {
		_, err := fmt.Fprint(m.Stdout, text)
		return err
	}
	if err := writeNew(f.output, []byte(text)); err != nil {
		return err
	}
	_, err = fmt.Fprintf(m.Stdout, "wrote %s: check its comments, then train it:\n  dlnode launch -n 1 --dir runs/%s %[1]s\n", f.output, runName(data))
	if err == nil && f.machines > 1 {
		_, err = fmt.Fprintf(m.Stdout, "or on the %d machines: see 'dlnode run --help' and 'dlnode service --help'\n", f.machines)
	}
	return err
}

// jobSource returns the text of a job for some data.
type jobSource func(context.Context) (string, error)

// findSource finds files, an example or a published data set, and doesn't read them yet.
func (m *Main) findSource(data string, f initFlags) (jobSource, error) {
	_, err := os.Stat(data)
	if errors.Is(err, fs.ErrNotExist) {
		return sourceNamed(data, f)
	}
	if err == nil && isJobFile(data) {
		return nil, usage("init: %s is no data, but probably a job already; to train it: dlnode launch -n 1 %[1]s", data)
	}
	return func(ctx context.Context) (string, error) { return m.draftJob(ctx, data, f) }, exit(codeData, err)
}

// draftJob returns the text of a job for files.
func (m *Main) draftJob(ctx context.Context, data string, f initFlags) (string, error) {
	var text string
	err := m.withDataEnv(ctx, func(ctx context.Context, env dataset.Env) error {
		guess, err := dataset.GuessSpec(ctx, data, dataset.Hints{Target: f.target, Encoding: string(f.encoding)}, env)
		if err != nil {
			return err
		}
		if err := fitPhotos(ctx, guess); err != nil {
			return err
		}
		train, test, err := guess.Open(ctx, env)
		if err != nil {
			return err
		}
		if f.output != "-" {
			m.printReading(train)
		}
		text, err = draftFor(ctx, draft.Data{
			Name: runName(data), File: jobFile(f.output), Spec: guess.Spec, Info: train.Info(), Samples: train.Len(), Held: dataset.HeldOut(train) > 0,
			Notes: guess.Notes, Columns: guess.Columns,
		}, f.machines)
		return errors.Join(err, dataset.Close(train, test))
	})
	return text, err
}

// draftFor returns the text of a job for a number of machines. Only for one does it say how long training takes.
func draftFor(ctx context.Context, d draft.Data, machines int) (string, error) {
	if machines == 1 {
		return timedJob(ctx, d)
	}
	return draft.ForMachines(draft.Job(d), d.Samples, machines)
}

// exampleFor returns the text of an example for a number of machines. Its data are not read.
func exampleFor(text string, machines int) (string, error) {
	j, err := job.Parse("the example", []byte(text))
	if err != nil {
		return "", err
	}
	samples := 0
	if spec, ok := j.Data.(dataset.Spec); ok {
		if blank, ok := dataset.Blank(spec); ok {
			samples = blank.Len()
		}
	}
	return draft.ForMachines(text, samples, machines)
}

// printReading prints how the files of a data set were understood.
func (m *Main) printReading(train dataset.Dataset) {
	for _, n := range dataset.Notes(train) {
		fmt.Fprintln(m.Stdout, noteLine(n))
	}
	if skipped := dataset.SkippedText(train); skipped != "" {
		fmt.Fprintln(m.Stdout, "warning: "+skipped)
	}
}

// sourceNamed finds an example or a published data set.
func sourceNamed(name string, f initFlags) (jobSource, error) {
	var known []string
	for _, e := range examples.All() {
		if e.Name == name {
			return func(context.Context) (string, error) { return exampleFor(string(e.Text), f.machines) }, nil
		}
		known = append(known, e.Name)
	}
	for _, e := range dataset.List() {
		known = append(known, e.Name)
	}
	if spec, ok := dataset.NewSpec(strings.ReplaceAll(name, "-", "_")); ok {
		if blank, ok := dataset.Blank(spec); ok {
			d := draft.Data{Name: name, File: jobFile(f.output), Spec: spec, Info: blank.Info(), Samples: blank.Len()}
			return func(ctx context.Context) (string, error) { return draftFor(ctx, d, f.machines) }, nil
		}
	}
	slices.Sort(known)
	return nil, usage("init: there is no file or folder %s, and no example or data set of that name (want a path, or one of %s)", name, strings.Join(known, ", "))
}

// jobFile returns the name of the job file for its comments.
func jobFile(output string) string {
	if output == "-" {
		return "job.yaml"
	}
	return output
}

var notInNames = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// runName makes the name of a run of a path. Names in other letters than Latin ones get a number, so that each has a run directory
// of its own.
func runName(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	base, _, _ := strings.Cut(filepath.Base(path), ".")
	name := strings.Trim(notInNames.ReplaceAllString(base, "-"), "-._")
	if name == "" {
		return fmt.Sprintf("job-%04x", crc32.ChecksumIEEE([]byte(base))&0xffff)
	}
	return name[:min(len(name), 64)]
}
