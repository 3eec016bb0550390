package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"image/png"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// dataShowCommand is dlnode data show.
type dataShowCommand struct {
	*Main
	sheet, augmented string
	samples          int
}

func newDataShowCommand(m *Main) *cobra.Command {
	cmd := &dataShowCommand{Main: m}
	c := &cobra.Command{
		Use:   "show SPEC",
		Short: "Inspect a dataset",
		Long: "Show the shapes of a dataset, the number of samples per class, the preprocessing,\n" +
			"and the first texts after tokenization.\n\n" + specHelp,
		RunE: untilCtrlC(cmd.run),
	}
	c.Flags().StringVar(&cmd.sheet, "sheet", "", "save a grid of the first training images to a PNG `file`")
	c.Flags().StringVar(&cmd.augmented, "augmented", "", "save augmented training images to a PNG `file`: one row per image, with the original and its versions in epochs 1 to 7")
	c.Flags().IntVar(&cmd.samples, "samples", 0, "`number` of samples to show (default 64 with --sheet, 8 with --augmented, 5 texts)")
	return c
}

func (cmd *dataShowCommand) run(ctx context.Context, args []string) error {
	arg, err := parseSpec(args[0])
	switch {
	case err != nil:
		return err
	case cmd.augmented != "" && arg.job == nil:
		return usage("--augmented: %s is not a job file; a job with an augment field is required", args[0])
	case cmd.augmented != "" && arg.job.Augment == nil:
		return usage("--augmented: %s has no augment field", args[0])
	}
	inputs := append(run.DataSources(arg.spec), sourcesAt(args[0])...)
	if err := cmp.Or(protectInputs(cmd.sheet, inputs...), protectInputs(cmd.augmented, inputs...)); err != nil {
		return err
	}
	var train, test dataset.Dataset
	if arg.job != nil && arg.job.Pretrained != nil { // the model provides the preprocessing
		train, test, err = task.OpenData(ctx, arg.job, cmd.dataEnv())
	} else {
		train, test, err = dataset.Open(ctx, arg.spec, arg.env(cmd.dataEnv()))
	}
	if err != nil {
		return dataError(ctx, err)
	}
	err = printData(cmd.stdout, train, test, cmd.samples)
	if err == nil {
		err = printNotes(ctx, cmd.stdout, arg.job, train, test)
	}
	if err == nil && cmd.sheet != "" {
		err = drawImages(cmd.sheet, train, nil, cmp.Or(cmd.samples, 64))
	}
	if err == nil && cmd.augmented != "" {
		err = drawImages(cmd.augmented, train, arg.job, cmp.Or(cmd.samples, 8))
	}
	return exit(codeData, errors.Join(err, dataset.Close(train, test)))
}

// printData prints the shapes, the samples of both parts, and the preprocessing. texts is the
// number of texts to print, 0 for the default.
func printData(out *printer, train, test dataset.Dataset, texts int) error {
	info := train.Info()
	out.printf("input   %v\n", info.Input)
	for _, p := range info.Inputs {
		out.printf("        %s %v\n", p.Name, p.Shape)
	}
	switch {
	case len(info.Labels) > 0:
		printLabels(out, info.Labels)
	case info.Sequence:
		out.printf("target  one of %d classes for each of %d steps\n", info.Classes, info.Target)
	case info.Classes > 0:
		out.printf("target  one of %d classes\n", info.Classes)
	case info.Preprocess.MultiLabel():
		out.printf("target  any of %d labels: %s\n", info.Target, strings.Join(info.Preprocess.TargetNames()[:min(info.Target, 12)], ", "))
	case info.Target == 1:
		out.lines("target  a number")
	case info.Target > 1: // the data of a traced step has no target
		out.printf("target  %d numbers\n", info.Target)
	}
	if err := printParts(out, train, test); err != nil {
		return err
	}
	if skipped := dataset.Skipped(train); len(skipped) > 0 {
		out.printf("\nskipped: %d\n  %s\n", len(skipped), strings.Join(skipped, "\n  "))
	}
	if unused := dataset.Unused(train); len(unused) > 0 {
		out.printf("\nnot used:\n  %s\n", strings.Join(unused, "\n  "))
	}
	return printPreprocessing(out, train, cmp.Or(texts, 5))
}

// printLabels prints what the parts of a label are.
func printLabels(out *printer, all []dataset.Label) {
	head := "target"
	for _, l := range all {
		what := "a number"
		switch {
		case l.Sequence:
			what = fmt.Sprintf("at each of %d positions, one of %d classes", l.Len, l.Classes)
		case l.Classes > 0:
			what = fmt.Sprintf("one of %d classes", l.Classes)
		case l.Len > 1:
			what = fmt.Sprintf("%d numbers", l.Len)
		}
		if len(l.ClassNames) > 0 {
			what += ": " + strings.Join(l.ClassNames[:min(len(l.ClassNames), 12)], ", ")
		}
		out.printf("%-8s%s: %s\n", head, l.Name, what)
		head = ""
	}
}

// printParts prints the number of samples of each part, in all and for each class.
func printParts(out *printer, train, test dataset.Dataset) error {
	info, t := train.Info(), table{{"PART", "SAMPLES"}}
	classes := info.Classes
	if classes > 12 || info.Sequence {
		classes = 0
	}
	for c := range classes {
		t[0] = append(t[0], strings.ToUpper(info.ClassName(c)))
	}
	t[0] = append(t[0], "FINGERPRINT")
	train, validation := splitHeldOut(train)
	for i, d := range []dataset.Dataset{train, validation, test} {
		if d == nil {
			continue
		}
		counts, err := dataset.ClassCounts(d)
		if err != nil {
			return err
		}
		row := []any{run.Splits[i], d.Len()}
		for c := range classes {
			if supply.Of(d).Groups > 0 { // estimated from a sample
				row = append(row, fmt.Sprint("~", counts[c]))
			} else {
				row = append(row, counts[c])
			}
		}
		t.add(append(row, fmt.Sprintf("%.8x", d.Fingerprint()))...)
	}
	out.lines("")
	out.table(t)
	return nil
}

// splitHeldOut separates the samples that a dataset itself holds out for validation. validation is nil if there are none.
func splitHeldOut(d dataset.Dataset) (train, validation dataset.Dataset) {
	if n := d.Len() - dataset.HeldOut(d); n > 0 && n < d.Len() {
		return dataset.Slice(d, 0, n), dataset.Slice(d, n, d.Len())
	}
	return d, nil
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
func printNotes(ctx context.Context, out *printer, j *job.Job, data, test dataset.Dataset) error {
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
		rest, validation := splitHeldOut(data)
		notes = slices.Concat(dataset.Notes(data), diagnose.Overlap(ctx, rest, validation, test, diagnose.Thorough))
	}
	if len(notes) > 0 {
		out.lines("")
	}
	for _, n := range notes {
		out.lines(run.NoteText(n))
	}
	return nil
}

// printPreprocessing prints the preprocessing and the first texts.
func printPreprocessing(out *printer, d dataset.Dataset, texts int) error {
	p := d.Info().Preprocess
	switch {
	case p == nil:
	case p.Image != nil:
		out.printf("\nimages: %d×%d pixels, %s, divided by 255; images of other sizes are resized (%s)\n", p.Image.Height, p.Image.Width, p.Image.Color, p.Image.Filter)
		if p.Image.CropPct != 0 {
			out.printf("the shorter side is resized to %d pixels, and the center is cropped\n", p.Image.ShortestEdge())
		}
	case p.Array.Normalizes():
		t := table{{"FEATURE", "RANGE", "INPUT"}}
		for i, f := range p.Array.Features {
			input := dataset.Column{Center: f.Center, Scale: f.Scale}
			t.add(fmt.Sprint(i), fmt.Sprintf("%.6g to %.6g", f.Low, f.High), input.Input())
		}
		out.lines("")
		out.table(t)
	case p.Array != nil:
		out.printf("\nvalues: from %.6g to %.6g, not normalized\n", p.Array.Features[0].Low, p.Array.Features[0].High)
	case p.Text != nil:
		out.printf("\ntexts: sequence length %d, vocabulary size %d; the first samples after tokenization:\n", p.Text.MaxLen, p.Text.Vocabulary())
		return printTexts(out, d, texts)
	case p.Windows != nil && d.Info().Padded:
		out.printf("\nchats: sequence length %d, vocabulary size %d; the first samples, whose answers are trained on:\n", p.Windows.Length, p.Windows.Tokenizer.Size())
		return printTexts(out, d, texts)
	case p.Windows != nil:
		out.printf("\ntexts: sequence length %d, vocabulary size %d; the first samples, each with its next token:\n", p.Windows.Length, p.Windows.Tokenizer.Size())
		return printTexts(out, d, texts)
	case p.Table != nil:
		t := table{{"COLUMN", "INPUT"}}
		for _, c := range p.Table.Pictures {
			t.add(c.Name, fmt.Sprintf("images of %d×%d pixels, %s, divided by 255", c.Steps.Height, c.Steps.Width, c.Steps.Color))
		}
		for _, name := range p.Table.Texts {
			t.add(name, fmt.Sprintf("token ids, sequence length %d, vocabulary size %d", p.Table.Tokenizer.MaxLen, p.Table.Tokenizer.Vocabulary()))
		}
		for _, c := range p.Table.IDLists {
			t.add(c.Name, fmt.Sprintf("list of up to %d IDs, each hashed to one of %d rows", c.MaxLen, c.Bins))
		}
		for _, c := range p.Table.IDs {
			t.add(c.Name, fmt.Sprintf("ID, hashed to one of %d rows", p.Table.IDBins))
		}
		for _, c := range p.Table.Columns {
			t.add(c.Name, c.Input())
		}
		out.lines("")
		out.table(t)
	}
	return nil
}

// printTexts prints the first n samples, decoded from their tokens.
func printTexts(out *printer, d dataset.Dataset, n int) error {
	info := d.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	for i := range min(n, d.Len()) {
		switch id, err := d.Read(i, x, y); {
		case err != nil:
			return fmt.Errorf("sample %d: %w", i, err)
		case info.Texts() > 0 && recipe.OfPairs(info) == recipe.Retrieval:
			out.printf("  id %d: %s\n", id, dataset.PreprocessingOf(info).Words(x))
		case info.Tagged():
			labels := slices.DeleteFunc(slices.Clone(y), func(class float32) bool { return class == dataset.Padding })
			tags := joinFunc(labels, " ", func(class float32) string { return info.ClassName(int(class)) })
			out.printf("  id %d: %s\n    %s\n", id, dataset.PreprocessingOf(info).Words(x), tags)
		case info.Preprocess.Text != nil:
			out.printf("  id %d, %s: %s\n", id, className(info, y), dataset.PreprocessingOf(info).Words(x))
		case info.Padded:
			out.printf("  id %d:\n", id)
			printChat(out, info.Preprocess.Windows, x, y)
		default:
			out.printf("  id %d: %q\n", id, info.Preprocess.Windows.Text(append(slices.Clone(x), y[len(y)-1])))
		}
	}
	return nil
}

// printChat prints each answer of a chat after the text that precedes it.
func printChat(out *printer, text *dataset.Windows, x, y []float32) {
	shown := 0
	for _, t := range chat.Turns(x, y) {
		out.printf("    prompt %q\n    answer %q\n", text.Tokenizer.DecodeAll(t.Prompt[shown:]), text.Tokenizer.DecodeAll(t.Answer))
		shown = len(t.Prompt) + len(t.Answer)
	}
}

// drawImages saves the contact sheet of a dataset in a PNG file.
func drawImages(path string, d dataset.Dataset, augmenting *job.Job, n int) error {
	img, err := chart.ContactSheet(d, augmenting, n)
	if err != nil {
		return err
	}
	var file bytes.Buffer
	if err := png.Encode(&file, img); err != nil {
		return err
	}
	return writeInPlaceAs(path, artifact.MarkPNG(file.Bytes()), files.Private)
}
