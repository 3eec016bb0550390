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
	list     bool
	output   string
	from     string
	target   targetFlag
	encoding encodingFlag
	machines int
}

// targetFlag is a comma-separated list to which each use of the flag adds.
type targetFlag string

// Set implements pflag.Value.
func (t *targetFlag) Set(names string) error {
	if *t != "" {
		*t += ","
	}
	*t += targetFlag(names)
	return nil
}

func (t *targetFlag) String() string { return string(*t) }
func (*targetFlag) Type() string     { return "string" }

func (m *Main) newInitCommand() *cobra.Command {
	var f initFlags
	c := &cobra.Command{
		Use:   "init DATA",
		Short: "Create a starter job file for your data",
		Long: "Create a commented job file for your data: images or texts with one folder per class, a table\n" +
			"(CSV, TSV, Excel, Parquet or JSON Lines, in one file or several), NumPy arrays, a built-in dataset\n" +
			"such as mnist, or an example (see --list). For unlabeled text, in a file or a folder, the job trains\n" +
			"a language model. The network, loss and metrics are standard choices for the kind of data. A table is\n" +
			"split by time if it is sorted by a date, and by group if an ID repeats. Review the comments, then\n" +
			"train the job.\n\n" +
			"With --from, the job fine-tunes a published model, given as a directory or as OWNER/NAME on the\n" +
			"Hugging Face Hub: an image model on images, a text encoder on labeled texts, or a language model on\n" +
			"chats or unlabeled text. The model is downloaded, and the job pins its commit.\n\n" +
			"With --machines, the batch and sync sections are set for a cluster of that size on a commodity\n" +
			"network: one virtual worker per machine, and local steps if the run is long enough.",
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
	fl.BoolVar(&f.list, "list", false, "list the examples and the built-in datasets")
	fl.StringVarP(&f.output, "output", "o", "job.yaml", "`file` to write, which must not exist; - is standard output")
	fl.StringVar(&f.from, "from", "", "published `model` to fine-tune: a directory, or OWNER/NAME[@REVISION] on the Hugging Face Hub")
	fl.Var(&f.target, "target", "`column` or array to predict; for several columns, repeat the flag or separate them by commas (default inferred from the data)")
	fl.IntVar(&f.machines, "machines", 1, "`number` of machines to configure the job for; it still runs on any number")
	f.encoding.add(c)
	return c
}

func (m *Main) listExamples() error {
	t := tabwriter.NewWriter(m.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "EXAMPLE\tDESCRIPTION")
	for _, e := range examples.All() {
		fmt.Fprintf(t, "%s\t%s\n", e.Name, e.Title)
	}
	fmt.Fprintln(t, "\t\nDATASET\t")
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
	if f.output != "-" { // before the data is read
		if _, err := os.Lstat(f.output); err == nil {
			return existsAlready(f.output)
		}
	}
	text, err := makeJob(ctx)
	if err != nil {
		return suggestEncoding(err)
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
		_, err = fmt.Fprintf(m.Stdout, "to train on %d machines, see 'dlnode run --help' and 'dlnode service --help'\n", f.machines)
	}
	return err
}

// jobSource returns the text of a job for some data.
type jobSource func(context.Context) (string, error)

// findSource finds files, an example or a published dataset, and doesn't read them yet.
func (m *Main) findSource(data string, f initFlags) (jobSource, error) {
	_, err := os.Stat(data)
	if errors.Is(err, fs.ErrNotExist) && strings.ContainsAny(data, "*?[") { // a pattern
		err = nil
	} else if errors.Is(err, fs.ErrNotExist) && f.from == "" {
		return sourceNamed(data, f)
	}
	if err == nil && isJobFile(data) {
		return nil, usage("init: %s looks like a job file, not a dataset; to train it: dlnode launch -n 1 %[1]s", data)
	}
	return func(ctx context.Context) (string, error) { return m.draftJob(ctx, data, f) }, exit(codeData, err)
}

// draftJob returns the text of a job for files.
func (m *Main) draftJob(ctx context.Context, data string, f initFlags) (text string, err error) {
	if f.from != "" {
		return m.draftFineTuning(ctx, data, f)
	}
	d, err := m.readData(ctx, data, f, func(ctx context.Context, env *dataset.Env) (*dataset.Guess, error) {
		guess, err := dataset.GuessSpec(ctx, data, dataset.Hints{Target: string(f.target), Encoding: string(f.encoding)}, *env)
		if err != nil {
			return nil, err
		}
		return guess, fitPhotos(ctx, guess)
	})
	if err != nil {
		return "", err
	}
	err = m.withDataEnv(ctx, func(ctx context.Context, _ dataset.Env) error {
		text, err = draftFor(ctx, d, f.machines)
		return err
	})
	return text, err
}

// detector returns the spec of files. It may set the preprocessing in env.
type detector func(context.Context, *dataset.Env) (*dataset.Guess, error)

// readData reads files, prints how they were interpreted, and describes them.
func (m *Main) readData(ctx context.Context, data string, f initFlags, detect detector) (draft.Data, error) {
	var guess *dataset.Guess
	var train, test dataset.Dataset
	if err := m.withDataEnv(ctx, func(ctx context.Context, env dataset.Env) (err error) {
		if guess, err = detect(ctx, &env); err != nil {
			return err
		}
		train, test, err = guess.Open(ctx, env)
		return err
	}); err != nil {
		return draft.Data{}, err
	}
	if f.output != "-" { // only now has the progress line been ended
		m.printReading(guess, train)
	}
	d := draft.Data{
		Name: runName(data), File: jobFile(f.output), Spec: guess.Spec, Info: train.Info(), Samples: train.Len(),
		Held: dataset.HeldOut(train) > 0, Notes: guess.Notes, Columns: guess.Columns,
	}
	var err error
	d.Counts, err = dataset.ClassCounts(train)
	return d, exit(codeData, errors.Join(err, dataset.Close(train, test)))
}

// draftFor returns the text of a job for a number of machines. Only for one does it say how long training takes.
func draftFor(ctx context.Context, d draft.Data, machines int) (string, error) {
	if machines == 1 {
		return timedJob(ctx, d)
	}
	return draft.ForMachines(draft.Job(d), d.Samples, machines)
}

// exampleFor returns the text of an example for a number of machines. Its data is not read.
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

// printReading prints how the files of a dataset were interpreted.
func (m *Main) printReading(guess *dataset.Guess, train dataset.Dataset) {
	for _, n := range guess.Notes {
		fmt.Fprintln(m.Stdout, "note:", n)
	}
	for _, n := range dataset.Notes(train) {
		fmt.Fprintln(m.Stdout, noteLine(n))
	}
	if skipped := dataset.SkippedText(train); skipped != "" {
		m.printf(m.Stdout, "warning: %s\n", skipped)
	}
}

// sourceNamed finds an example or a published dataset.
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
	return nil, usage("init: %s is not a file, a folder, an example or a built-in dataset (want a path, or one of %s)", name, strings.Join(known, ", "))
}

// jobFile returns the name of the job file for its comments.
func jobFile(output string) string {
	if output == "-" {
		return "job.yaml"
	}
	return output
}

var notInNames = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// runName derives the name of a run from a path. Names in non-Latin scripts get a number, so that each has a run directory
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
