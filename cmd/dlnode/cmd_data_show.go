package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"image/png"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// dataShowFlags are the flags of dlnode data show.
type dataShowFlags struct {
	sheet, augmented string
	samples          int
}

func (m *Main) newDataShowCommand() *cobra.Command {
	var f dataShowFlags
	c := &cobra.Command{
		Use:   "show SPEC",
		Short: "Inspect a dataset",
		Long: "Show the shapes of a dataset, the number of samples per class, the preprocessing,\n" +
			"and the first texts after tokenization.\n\n" + specHelp,
		Args: takes("SPEC"),
		RunE: func(c *cobra.Command, args []string) error { return m.showData(c.Context(), args[0], f) },
	}
	c.Flags().StringVar(&f.sheet, "sheet", "", "save a grid of the first training images to a PNG `file`")
	c.Flags().StringVar(&f.augmented, "augmented", "", "save augmented training images to a PNG `file`: one row per image, with the original and its versions in epochs 1 to 7")
	c.Flags().IntVar(&f.samples, "samples", 0, "`number` of samples to show (default 64 with --sheet, 8 with --augmented, 5 texts)")
	return c
}

func (m *Main) showData(ctx context.Context, arg string, f dataShowFlags) error {
	spec, in, err := dataSpec(arg)
	if err != nil {
		return err
	}
	var augmenting *job.Job
	if f.augmented != "" {
		if augmenting, err = augmentingJob(arg); err != nil {
			return err
		}
	}
	var j *job.Job
	if isJobFile(arg) {
		if j, err = loadJob(arg); err != nil {
			return err
		}
	}
	var train, test dataset.Dataset
	if err := m.withDataEnv(ctx, func(ctx context.Context, env dataset.Env) (err error) {
		if j != nil && j.Pretrained != nil { // the model provides the preprocessing
			train, test, err = task.OpenData(ctx, j, env)
		} else {
			train, test, err = dataset.Open(ctx, spec, in(env))
		}
		return err
	}); err != nil {
		return err
	}
	err = m.printData(train, test, f.samples)
	if err == nil {
		err = m.printNotes(ctx, j, train, test)
	}
	if err == nil && f.sheet != "" {
		err = drawImages(f.sheet, train, nil, cmp.Or(f.samples, 64))
	}
	if err == nil && augmenting != nil {
		err = drawImages(f.augmented, train, augmenting, cmp.Or(f.samples, 8))
	}
	return exit(codeData, errors.Join(err, dataset.Close(train, test)))
}

// augmentingJob reads the job file that --augmented needs.
func augmentingJob(spec string) (*job.Job, error) {
	if !isJobFile(spec) {
		return nil, usage("--augmented: %s is not a job file; a job with an augment field is required", spec)
	}
	j, err := loadJob(spec)
	if err == nil && j.Augment == nil {
		err = usage("--augmented: %s has no augment field", spec)
	}
	return j, err
}

// printData prints the shapes, the samples of both parts, and the preprocessing. texts is the
// number of texts to print, 0 for the default.
func (m *Main) printData(train, test dataset.Dataset, texts int) error {
	info := train.Info()
	fmt.Fprintf(m.Stdout, "input   %v\n", info.Input)
	for _, p := range info.Inputs {
		fmt.Fprintf(m.Stdout, "        %s %v\n", p.Name, p.Shape)
	}
	switch {
	case len(info.Labels) > 0:
		m.printLabels(info.Labels)
	case info.Sequence:
		fmt.Fprintf(m.Stdout, "target  one of %d classes for each of %d steps\n", info.Classes, info.Target)
	case info.Classes > 0:
		fmt.Fprintf(m.Stdout, "target  one of %d classes\n", info.Classes)
	case info.Preprocess.MultiLabel():
		fmt.Fprintf(m.Stdout, "target  any of %d labels: %s\n", info.Target, strings.Join(info.Preprocess.TargetNames()[:min(info.Target, 12)], ", "))
	case info.Target == 1:
		fmt.Fprintln(m.Stdout, "target  a number")
	default:
		fmt.Fprintf(m.Stdout, "target  %d numbers\n", info.Target)
	}
	if err := m.printParts(train, test); err != nil {
		return err
	}
	if skipped := dataset.Skipped(train); len(skipped) > 0 {
		fmt.Fprintf(m.Stdout, "\nskipped: %d\n  %s\n", len(skipped), strings.Join(skipped, "\n  "))
	}
	if unused := dataset.Unused(train); len(unused) > 0 {
		fmt.Fprintf(m.Stdout, "\nnot used:\n  %s\n", strings.Join(unused, "\n  "))
	}
	return m.printPreprocessing(train, cmp.Or(texts, 5))
}

// printLabels prints what the parts of a label are.
func (m *Main) printLabels(all []dataset.Label) {
	head := "target"
	for _, l := range all {
		what := "a number"
		if l.Classes > 0 {
			what = fmt.Sprintf("one of %d classes: %s", l.Classes, strings.Join(l.ClassNames[:min(len(l.ClassNames), 12)], ", "))
		}
		fmt.Fprintf(m.Stdout, "%-8s%s: %s\n", head, l.Name, what)
		head = ""
	}
}

// printParts prints the number of samples of each part, in all and for each class.
func (m *Main) printParts(train, test dataset.Dataset) error {
	w := tabwriter.NewWriter(m.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprint(w, "\nPART\tSAMPLES")
	classes := train.Info().Classes
	if classes > 12 || train.Info().Sequence {
		classes = 0
	}
	for c := range classes {
		fmt.Fprintf(w, "\t%s", strings.ToUpper(train.Info().ClassName(c)))
	}
	fmt.Fprintln(w, "\tFINGERPRINT")
	parts := []struct {
		name string
		data dataset.Dataset
	}{{"train", train}, {"test", test}}
	if n, held := train.Len(), dataset.HeldOut(train); held > 0 && held < n {
		parts = slices.Insert(parts, 1, parts[0])
		parts[0].data = dataset.Slice(train, 0, n-held)
		parts[1].name, parts[1].data = "validation", dataset.Slice(train, n-held, n)
	}
	for _, p := range parts {
		d := p.data
		if d == nil {
			continue
		}
		fmt.Fprintf(w, "%s\t%d", p.name, d.Len())
		counts, err := dataset.ClassCounts(d)
		if err != nil {
			return err
		}
		for c := range classes {
			fmt.Fprintf(w, "\t%d", counts[c])
		}
		fingerprint := d.Fingerprint()
		fmt.Fprintf(w, "\t%x\n", fingerprint[:8])
	}
	return w.Flush()
}

// className returns the name of a target's class, its id if it has no name, or the target's labels or numbers
// if there are no classes.
func className(info dataset.Info, y []float32) string {
	if c, ok := info.ClassOf(y); ok {
		return info.ClassName(c)
	}
	if info.Preprocess.MultiLabel() {
		var labels []string
		for i, name := range info.Preprocess.TargetNames() {
			if y[i] == 1 {
				labels = append(labels, name)
			}
		}
		return fmt.Sprint(labels)
	}
	y = slices.Clone(y)
	dataset.PreprocessingOf(info).Restore(y)
	return fmt.Sprint(y)
}

// printNotes prints what the log of a run says about the data: all of it if j is not nil, else what the
// reader of the files noted.
func (m *Main) printNotes(ctx context.Context, j *job.Job, data, test dataset.Dataset) error {
	var notes []dataset.Note
	if j != nil {
		t, err := step.NewTask(j, data, test)
		if err != nil {
			return exit(codeUsage, err)
		}
		if notes, err = t.NotesWithin(ctx, diagnose.Thorough); err != nil {
			return err
		}
	} else {
		rest, validation := data, dataset.Dataset(nil)
		if n := data.Len() - dataset.HeldOut(data); n > 0 && n < data.Len() {
			rest, validation = dataset.Slice(data, 0, n), dataset.Slice(data, n, data.Len())
		}
		notes = slices.Concat(dataset.Notes(data), diagnose.Overlap(ctx, rest, validation, test, diagnose.Thorough))
	}
	if len(notes) > 0 {
		fmt.Fprintln(m.Stdout)
	}
	for _, n := range notes {
		fmt.Fprintln(m.Stdout, noteLine(n))
	}
	return nil
}

// printPreprocessing prints the preprocessing and the first texts.
func (m *Main) printPreprocessing(d dataset.Dataset, texts int) error {
	p := d.Info().Preprocess
	switch {
	case p == nil:
	case p.Image != nil:
		fmt.Fprintf(m.Stdout, "\nimages: %d×%d pixels, %s, divided by 255; images of other sizes are resized (%s)\n", p.Image.Height, p.Image.Width, p.Image.Color, p.Image.Filter)
		if p.Image.CropPct != 0 {
			fmt.Fprintf(m.Stdout, "the shorter side is resized to %d pixels, and the center is cropped\n", p.Image.ShortestEdge())
		}
	case p.Text != nil:
		fmt.Fprintf(m.Stdout, "\ntexts: sequence length %d, vocabulary size %d; the first samples after tokenization:\n", p.Text.MaxLen, p.Text.Vocabulary())
		return m.printTexts(d, texts)
	case p.Windows != nil && d.Info().Padded:
		fmt.Fprintf(m.Stdout, "\nchats: sequence length %d, vocabulary size %d; the first samples, whose answers are trained on:\n", p.Windows.Length, p.Windows.Tokenizer.Size())
		return m.printWindows(d, texts)
	case p.Windows != nil:
		fmt.Fprintf(m.Stdout, "\ntexts: sequence length %d, vocabulary size %d; the first samples, each with its next token:\n", p.Windows.Length, p.Windows.Tokenizer.Size())
		return m.printWindows(d, texts)
	case p.Table != nil:
		w := tabwriter.NewWriter(m.Stdout, 0, 8, 2, ' ', 0)
		fmt.Fprintln(w, "\nCOLUMN\tINPUT")
		for _, c := range p.Table.Pictures {
			fmt.Fprintf(w, "%s\timages of %d×%d pixels, %s, divided by 255\n", c.Name, c.Steps.Height, c.Steps.Width, c.Steps.Color)
		}
		for _, name := range p.Table.Texts {
			fmt.Fprintf(w, "%s\ttoken ids, sequence length %d, vocabulary size %d\n", name, p.Table.Tokenizer.MaxLen, p.Table.Tokenizer.Vocabulary())
		}
		for _, c := range p.Table.Columns {
			fmt.Fprintf(w, "%s\t%s\n", c.Name, c.Input())
		}
		return w.Flush()
	}
	return nil
}

// printTexts prints the first n texts, decoded from their word ids.
func (m *Main) printTexts(d dataset.Dataset, n int) error {
	info := d.Info()
	x, y, row := make([]float32, info.InputLen()), make([]float32, info.Target), make([]int32, info.InputLen())
	for i := range min(n, d.Len()) {
		id, err := d.Read(i, x, y)
		if err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		for j, v := range x {
			row[j] = int32(v)
		}
		fmt.Fprintf(m.Stdout, "  id %d, %s: %s\n", id, className(info, y), info.Preprocess.Text.Decode(row))
	}
	return nil
}

// printWindows prints the first n samples of a language model, decoded from their tokens.
func (m *Main) printWindows(d dataset.Dataset, n int) error {
	info := d.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	for i := range min(n, d.Len()) {
		id, err := d.Read(i, x, y)
		if err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
		if info.Padded {
			fmt.Fprintf(m.Stdout, "  id %d:\n", id)
			m.printChat(info.Preprocess.Windows, x, y)
		} else {
			fmt.Fprintf(m.Stdout, "  id %d: %q\n", id, info.Preprocess.Windows.Text(append(slices.Clone(x), y[len(y)-1])))
		}
	}
	return nil
}

// printChat prints each answer of a chat after the text that precedes it.
func (m *Main) printChat(text *dataset.Windows, x, y []float32) {
	prompt, answer := []int32{int32(x[0])}, []int32(nil)
	for t := 0; t < len(x) && x[t] != dataset.Padding; t++ {
		if y[t] == dataset.Padding {
			prompt = append(prompt, int32(x[min(t+1, len(x)-1)]))
		} else if answer = append(answer, int32(y[t])); t+1 == len(y) || y[t+1] == dataset.Padding {
			fmt.Fprintf(m.Stdout, "    prompt %q\n    answer %q\n", text.Tokenizer.DecodeAll(prompt), text.Tokenizer.DecodeAll(answer))
			prompt, answer = nil, nil
		}
	}
}

// drawImages draws the first n images of a dataset into a PNG file, augmented if there is a job
// that says how.
func drawImages(path string, d dataset.Dataset, augmenting *job.Job, n int) error {
	images, err := firstImages(d, n)
	if err == nil && augmenting != nil {
		images, err = augmentedImages(d, augmenting, images)
	}
	if err != nil {
		return err
	}
	shape, _ := d.Info().Images()
	img, err := contactSheet(shape, images)
	if err != nil {
		return err
	}
	if err := makeFolderOf(path); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(png.Encode(f, img), f.Close())
}
