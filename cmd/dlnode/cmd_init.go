package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// initCommand is dlnode init.
type initCommand struct {
	*Main
	list     bool
	output   string
	from     string
	task     string
	target   []string // each may be a comma-separated list
	ids      []string // likewise
	where    []string
	encoding string
	prompt   string
	periods  string
	machines int
	link     draft.Link     // 0 if it is not given
	settings draft.Settings // the values of the flags in draft.SettingNames that were given

	optimizer string   // as in draft.Request
	dateOrder string   // as in dataset.Hints
	naValues  []string // likewise

	name     string // of the job; "" is that of the data
	override string // as in draft.Request
	tested   bool   // likewise

	opened func(train dataset.Dataset) // if set, replaces printReading
	notify func(text string)           // set together with opened; receives the assumptions instead of standard output
}

func newInitCommand(m *Main) *cobra.Command {
	cmd := &initCommand{Main: m}
	c := &cobra.Command{
		Use:   "init DATA",
		Short: "Create a starter job file for your data",
		Long: "Create a commented job file for your data: images or texts with one folder per class, a table\n" +
			"(CSV, TSV, Excel, Parquet or JSON Lines, in one file or several), NumPy arrays, a built-in dataset\n" +
			"such as mnist, or an example (see --list). For unlabeled text, in a file or a folder, the job trains\n" +
			"a language model. The network, loss and metrics are standard choices for the kind of data. A table is\n" +
			"split by time if it is sorted by a date, and by group if its only ID repeats. Other columns of IDs\n" +
			"get an embedding. A large Parquet table with a time is cut into periods, which are learned in their\n" +
			"order. Review the comments, then train the job.\n\n" +
			"With --from, the job fine-tunes a published model, given as a directory, a GGUF file, a model of Ollama\n" +
			"or of the Hugging Face Hub: an image model on images, a text encoder on labeled texts or on queries with their\n" +
			"documents, or a language model on chats or unlabeled text. --task chooses if the data allows several\n" +
			"tasks. The model is downloaded, and the job pins its commit.\n\n" +
			"With --machines, the batch and sync sections are set for a cluster of that size, from --link, the\n" +
			"model's arithmetic and size, and how much the samples differ in length. For your own files, a note\n" +
			"estimates the speedup over one machine. A text encoder then trains adapters instead of all layers,\n" +
			"which can lower its score; --optimizer adamw prevents that.",
		Args: func(c *cobra.Command, args []string) error {
			if cmd.list {
				return takes()(c, args)
			}
			return takes("DATA")(c, args)
		},
		RunE: untilCtrlC(cmd.run),
	}
	c.Flags().BoolVar(&cmd.list, "list", false, "list the examples and the built-in datasets")
	cmd.add(c)
	return c
}

func (cmd *initCommand) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVarP(&cmd.output, "output", "o", "job.yaml", "`file` to write, which must not exist; - is standard output")
	fl.StringVar(&cmd.from, "from", "", "published `model` to fine-tune: a directory, a GGUF file, ollama:NAME[:TAG], or OWNER/NAME[:TYPE][@REVISION] on the Hugging Face Hub; or a run to train further")
	fl.StringVar(&cmd.task, "task", "", "`task` to learn, if the data allows several: "+strings.Join(recipe.Tasks(), ", ")+" (default inferred from the data)")
	addTarget := func(names string) error { cmd.target = append(cmd.target, names); return nil }
	fl.Var(funcFlag{"string", addTarget}, "target", "`column` or array to predict; for several columns, repeat the flag or separate them by commas (default inferred from the data)")
	addIDs := func(names string) error { cmd.ids = append(cmd.ids, names); return nil }
	fl.Var(funcFlag{"string", addIDs}, "ids", "`columns` of IDs that get an embedding, besides those that are "+
		"detected; repeat the flag or separate them by commas")
	fl.StringVar(&cmd.periods, "periods", "", "`column` or partitions with the time of a Parquet table, which is then "+
		"learned in that order, and continued when it grows; or off (default detected for a large table)")
	addWhereFlag(c, &cmd.where)
	addPlanningFlags(c, &cmd.machines, &cmd.link)
	addEncodingFlag(c, &cmd.encoding)
	addDateOrderFlag(c, &cmd.dateOrder)
	addMarkers := func(pairs string) error { cmd.naValues = append(cmd.naValues, pairs); return nil }
	fl.Var(funcFlag{"string", addMarkers}, "na-values", "`column=value` that marks a missing value, such as age=99; "+
		"age= declares all values of the column real; may be repeated")
	fl.StringVar(&cmd.prompt, "prompt", "", "`column` with the user's message of each chat, or several separated by commas; for retrieval, that of the queries (default inferred from the data)")
	cmd.settings = draft.Settings{}
	cmd.addSetting(c, draft.Epochs, "int", "`number` of epochs")
	fl.StringVar(&cmd.optimizer, "optimizer", "", "`name` of the optimizer for --from: adamw, or "+
		"whitened_muon, which trains adapters in larger batches that suit more machines (default chosen for the data)")
	cmd.addSetting(c, draft.LearningRate, "float", "learning `rate`, or the peak of its schedule")
	cmd.addSetting(c, draft.BatchSize, "int", "`number` of samples in a step, across all machines; for retrieval, on each")
	cmd.addSetting(c, draft.MaxLength, "int", "maximum `number` of tokens in a chat or a text")
}

// addWhereFlag adds --where, which may be repeated.
func addWhereFlag(c *cobra.Command, conditions *[]string) {
	add := func(text string) error {
		*conditions = append(*conditions, text)
		_, err := schema.ParseFilter(text, numerics.Newest)
		return err
	}
	c.Flags().Var(funcFlag{"string", add}, "where", "use only the rows that meet this `condition`, such as label=1 or rating=4,5; may be repeated")
}

// addSetting adds the flag for one of draft.SettingNames. kind is "int" or "float".
func (cmd *initCommand) addSetting(c *cobra.Command, name, kind, help string) {
	set := func(text string) error {
		x, err := strconv.ParseFloat(text, 64)
		inRange := x > 0 && x <= math.MaxInt32 // false for NaN
		switch {
		case err != nil || !inRange:
			return errors.New("want a positive number below 2^31")
		case kind == "int" && x != math.Trunc(x):
			return errors.New("want an integer")
		}
		cmd.settings[name] = strconv.FormatFloat(x, 'f', -1, 64)
		return nil
	}
	c.Flags().Var(funcFlag{kind, set}, name, help+" (default chosen for the data)")
}

// flags returns the flags that identify the job, in a fixed order and without those that have their defaults.
func (cmd *initCommand) flags() (args []string) {
	add := func(name, value, usual string) {
		if value != usual {
			args = append(args, "--"+name, value)
		}
	}
	add("from", filepath.ToSlash(cmd.from), "")
	add("task", cmd.task, "")
	add("target", strings.Join(cmd.target, ","), "")
	add("ids", strings.Join(cmd.ids, ","), "")
	add("periods", cmd.periods, "")
	add("where", strings.Join(cmd.where, "; "), "")
	add("encoding", cmd.encoding, "")
	add("date-order", cmd.dateOrder, "")
	add("na-values", strings.Join(cmd.naValues, ","), "")
	add("optimizer", cmd.optimizer, "")
	add("machines", strconv.Itoa(cmd.machines), "1")
	add("link", strings.ReplaceAll(cmp.Or(cmd.link, draft.Gigabit).String(), " ", ""), "1Gbit/s")
	return args
}

// askAbout returns the error for a marker, with flags instead of the fields of a job that has not been written.
func (cmd *initCommand) askAbout(e *tabular.MarkerError) error {
	declaring := func(value string) advice.Command { return cmd.command().Flag("na-values", e.Column+"="+value) }
	missing := advice.To("If it does, skip those rows", declaring(e.Value))
	if e.IsArray {
		missing = "If it does, remove those samples from the arrays."
	}
	return fmt.Errorf("%s\n%s\n%s", e.Finding, missing, advice.To("If it is a real value", declaring("")))
}

// listExamples prints the names that the command accepts in place of a path.
func listExamples(out *printer) {
	t := table{{"EXAMPLE", "DESCRIPTION"}}
	for _, e := range examples.All() {
		t.add(e.Name, e.Title)
	}
	t = append(t, table{{"", ""}, {"DATASET", ""}}...)
	for _, e := range dataset.List() {
		t.add(e.Name, e.Title)
	}
	out.table(t)
}

func (cmd *initCommand) run(ctx context.Context, args []string) error {
	if cmd.list {
		listExamples(cmd.stdout)
		return nil
	}
	text, err := cmd.job(ctx, args[0])
	if err != nil {
		return err
	}
	if cmd.output == "-" {
		fmt.Fprint(cmd.stdout, text)
		return nil
	}
	if err := writeNew(cmd.output, []byte(text)); err != nil {
		return err
	}
	cmd.stdout.printf("wrote %s: check its comments, then train it:\n  %s\n", cmd.output, advice.Dlnode("train", cmd.output))
	if cmd.machines > 1 {
		cmd.stdout.printf("to train on %d machines, add --hosts with their names; or add --listen, and run the 'dlnode join' that it prints on the others\n", cmd.machines)
	}
	return nil
}

// job returns the text of the job for some data. It fails before the data is read if the output file exists.
func (cmd *initCommand) job(ctx context.Context, data string) (string, error) {
	if err := checkPlanningFlags(cmd.machines, cmd.link); err != nil {
		return "", err
	}
	if err := cmp.Or(cmd.checkTask(), cmd.checkOptimizer()); err != nil {
		return "", err
	}
	makeJob, err := cmd.findSource(data)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(cmd.output); err == nil && cmd.output != "-" {
		return "", existsAlready(cmd.output)
	}
	text, err := makeJob(ctx)
	if err == nil {
		text, err = cmd.settings.Apply(text)
	}
	if wrong, ok := errors.AsType[draft.SettingError](err); ok {
		return "", exit(codeUsage, wrong)
	} else if errors.Is(err, draft.ErrNeedsBase) {
		return "", fmt.Errorf("%w\nTo fine-tune a small one:\n  %s", err, cmd.command().Flag("from", smallChatModel))
	} else if errors.Is(err, tabular.ErrAmbiguousDate) {
		return "", fmt.Errorf("%w\nFor this command, add --date-order day or --date-order month", err)
	} else if marker, ok := errors.AsType[*tabular.MarkerError](err); ok {
		return "", exit(codeData, cmd.askAbout(marker))
	} else if err != nil {
		return "", suggestEncoding(err)
	}
	if _, err := job.Parse("the new job", []byte(text)); err != nil {
		return "", fmt.Errorf("%w\nThis is a bug in dlnode init, please report it", err)
	}
	return text, nil
}

func (cmd *initCommand) checkTask() error {
	switch {
	case cmd.task == "":
		return nil
	case cmd.from == "" && recipe.NeedsBase(cmd.task):
		return usage("--task %s needs a published model to fine-tune, such as --from %s", cmd.task, smallEncoder)
	}
	return invalid(field.OneOf("--task", cmd.task, recipe.Tasks()...))
}

func (cmd *initCommand) checkOptimizer() error {
	switch {
	case cmd.optimizer == "":
		return nil
	case cmd.from == "":
		return usage("--optimizer needs --from; for a model that is trained from scratch, edit the job file")
	}
	return invalid(field.OneOf("--optimizer", cmd.optimizer, recipe.AdamW, recipe.WhitenedMuon))
}

const smallEncoder = "sentence-transformers/all-MiniLM-L6-v2"

const smallChatModel = "HuggingFaceTB/SmolLM2-135M-Instruct"

// jobSource returns the text of a job for some data.
type jobSource func(context.Context) (string, error)

// findSource finds files, an example or a published dataset, and doesn't read them yet.
func (cmd *initCommand) findSource(data string) (jobSource, error) {
	isOtherFile := source.HasRecords(data) && !strings.HasSuffix(data, ".parquet")
	inBucket := urls.IsBucket(data) && !isOtherFile
	if strings.Contains(data, "://") && !inBucket {
		code := codeUsage // as for an unknown name of a dataset
		if cmd.from != "" || files.IsPattern(data) {
			code = codeData // as for a missing file
		}
		return nil, exit(code, urls.NotPacked("DATA"))
	}
	_, err := os.Stat(data)
	if files.IsPattern(data) || inBucket {
		err = nil
	} else if errors.Is(err, fs.ErrNotExist) && cmd.from == "" {
		return cmd.sourceNamed(data)
	}
	if err == nil && draft.IsJobFile(data) {
		return nil, usage("init: %s looks like a job file, not a dataset; to train it: %s", data, advice.Dlnode("train", data))
	}
	return func(ctx context.Context) (string, error) {
		text, err := cmd.request(rundir.Name(data)).ForFiles(ctx, data)
		return text, dataError(ctx, err)
	}, exit(codeData, err)
}

// measuredFor is how long the command trains to estimate the time of a job. Tests shorten it.
var measuredFor = 300 * time.Millisecond

// request returns what the flags say about the job. name is that of the data.
func (cmd *initCommand) request(name string) draft.Request {
	r := draft.Request{
		Name: cmp.Or(cmd.name, name), File: cmd.output, From: cmd.from, Machines: cmd.machines, Link: cmd.link, Settings: cmd.settings, Env: cmd.dataEnv(),
		Hints:    dataset.Hints{Target: strings.Join(cmd.target, ","), Prompt: cmd.prompt, Encoding: cmd.encoding, Task: cmd.task, Where: strings.Join(cmd.where, "; ")},
		Timer:    draft.Timer{Threads: cores.Among(supervise.Processors()), Trial: measuredFor},
		Override: cmd.override,
		Tested:   cmd.tested,
		Notify:   func(text string) { cmd.stdout.lines("note: " + text) },
		Opened:   func(train dataset.Dataset) { printReading(cmd.stdout, train) },

		Optimizer: cmd.optimizer,
	}
	r.Hints.IDs, r.Hints.Periods, r.Hints.DateOrder = strings.Join(cmd.ids, ","), cmd.periods, cmd.dateOrder
	r.Hints.NAValues = strings.Join(cmd.naValues, ",")
	if cmd.opened != nil {
		r.Opened, r.Notify = cmd.opened, cmd.notify
	}
	if cmd.output == "-" { // the output is only the job
		r.File = "job.yaml"
		r.Notify = func(text string) { cmd.stderr.lines("note: " + text) }
		r.Opened = func(dataset.Dataset) {}
	}
	return r
}

// printReading prints how the files of a dataset were interpreted.
func printReading(out *printer, train dataset.Dataset) {
	for _, n := range dataset.Notes(train) {
		if n.Topic != diag.Detail && n.Skipped == 0 { // SkippedText covers skipped rows
			out.lines(run.NoteText(n))
		}
	}
	if skipped := dataset.SkippedText(train); skipped != "" {
		out.messagef("warning: %s\n", skipped)
	}
}

// sourceNamed finds an example or a published dataset.
func (cmd *initCommand) sourceNamed(name string) (jobSource, error) {
	if cmd.prompt != "" {
		return nil, usage("--prompt applies only to files of chats, but there is no file %s", name)
	}
	if cmd.where != nil {
		return nil, usage("--where applies only to files, but there is no file %s", name)
	}
	if cmd.ids != nil {
		return nil, usage("--ids applies only to tables, but there is no file %s", name)
	}
	if cmd.periods != "" {
		return nil, usage("--periods applies only to tables, but there is no file %s", name)
	}
	if cmd.task != "" {
		return nil, usage("--task applies only to files, but there is no file %s", name)
	}
	var known []string
	for _, e := range examples.All() {
		if e.Name == name {
			return func(context.Context) (string, error) { return cmd.request(name).ForExample(string(e.Text)) }, nil
		}
		known = append(known, e.Name)
	}
	for _, e := range dataset.List() {
		known = append(known, e.Name)
	}
	if spec, ok := dataset.NewSpec(strings.ReplaceAll(name, "-", "_")); ok {
		if blank, ok := dataset.Blank(spec); ok {
			return func(ctx context.Context) (string, error) { return cmd.request(name).ForBuiltIn(ctx, spec, blank) }, nil
		}
	}
	slices.Sort(known)
	return nil, usage("init: %s is not a file, a folder, an example or a built-in dataset (want a path, or one of %s)", name, strings.Join(known, ", "))
}
