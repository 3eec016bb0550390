package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/interop/onnx"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func newImportCommand(m *Main) *cobra.Command {
	var o onnx.ImportOptions
	c := &cobra.Command{
		Use:   "import FILE.onnx|MODEL [DIRECTORY]",
		Short: "Import an ONNX or Hugging Face model for fine-tuning",
		Long: "Convert an ONNX model into a job file and a weights file, to fine-tune it on your data. They are\n" +
			"written to a new directory, by default named after the file. PyTorch's channels-first layout is\n" +
			"converted to channels-last.\n\n" +
			"MODEL is a published model: a directory with config.json, or OWNER/NAME on the Hugging Face Hub.\n" +
			"Its job is that of dlnode init DATA --from MODEL, with a placeholder for the data. The job is written\n" +
			"to the model's directory, or to a directory named after the model, unless you specify another one.",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 2 {
				return nil
			}
			return takes("FILE.onnx")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			model, dir, isPublished := publishedModel(args[0])
			if !isPublished {
				dir = strings.TrimSuffix(filepath.Base(args[0]), ".onnx")
			}
			if len(args) == 2 {
				dir = args[1]
			}
			switch {
			case isPublished && (o.Loss != "" || o.Input != nil):
				return usage("--loss and --shape apply only to ONNX files, not to Hugging Face models")
			case isPublished:
				return importPublished(c.Context(), m, model, dir)
			}
			return importModel(m.stdout, args[0], dir, o)
		},
	}
	c.Flags().StringVar(&o.Loss, "loss", "", "`loss` to train with (default inferred from the output layer)")
	c.Flags().IntSliceVar(&o.Input, "shape", nil, "input `shape`, channels last, such as 224,224,3, for a model with dynamic dimensions")
	return c
}

// The files that import writes.
const (
	importedJob     = "job.yaml"
	importedWeights = "weights.safetensors"
)

func importModel(out *printer, file, dir string, o onnx.ImportOptions) error {
	if _, err := os.Stat(file); err != nil {
		return exit(codeData, err)
	}
	if err := rejectWeights(file); err != nil {
		return err
	}
	if _, err := os.Lstat(dir); err == nil {
		return usage("%s already exists: specify another directory after %s", dir, file)
	}
	model, err := readModel(file, o)
	if err != nil {
		return err
	}
	tensors, text := filepath.Join(dir, importedWeights), filepath.Join(dir, importedJob)
	name := rundir.Name(dir)
	launch := advice.Dlnode("launch").With("-n", "1").Flag("dir", filepath.ToSlash(string(rundir.ForJob(name)))).Arg(text)
	content := model.Job(name, filepath.ToSlash(tensors), launch.String())
	if _, err := job.Parse("the new job", []byte(content)); err != nil {
		return fmt.Errorf("%w\nThis is a bug in dlnode import, please report it", err)
	}
	writeWeights := func(w io.Writer) error { _, err := model.WriteWeights(w); return err }
	if err := createNew(tensors, files.Shared, writeWeights); err != nil {
		return err
	}
	if err := writeNew(text, []byte(content)); err != nil {
		return err
	}
	parameters := 0
	for _, t := range model.Weights {
		parameters += len(t.Data)
	}
	out.printf("%s: %d layers with %d parameters, for %s\n", text, len(model.Layers), parameters, samplesFor(model))
	for _, note := range model.Notes {
		out.printf("note: %s\n", note)
	}
	out.printf("Set the job's data field to your dataset, then start training:\n  %s\n", launch)
	return nil
}

// samplesFor describes the inputs of a model.
func samplesFor(m *onnx.Imported) string {
	if len(m.Inputs) == 0 {
		return fmt.Sprintf("samples of shape %v", m.Input)
	}
	return "samples of " + joinFunc(m.Inputs, " and ", func(in nn.Input) string { return fmt.Sprintf("%s %v", in.Name, in.Shape) })
}

// rejectWeights returns an error for a file of tensors without layers, such as a state dictionary of PyTorch.
func rejectWeights(file string) error {
	f, err := weights.Open(file)
	if err != nil {
		return nil // it has no weights, or is an ONNX file with something else: readModel says what is wrong
	}
	format := f.Format()
	if err := f.Close(); err != nil || format == "ONNX" {
		return err
	}
	return exit(codeData, fmt.Errorf(`%s: the file (%s) contains weights, but no model architecture.
To load it into your own model, add %s to the job. To import the architecture too, export the model to ONNX in Python, and import that file:
  torch.onnx.export(model.eval(), torch.zeros(1, 3, 224, 224), "model.onnx", dynamo=False,
                    training=torch.onnx.TrainingMode.PRESERVE, do_constant_folding=False)`,
		file, format, advice.Set("weights.from", file)))
}

// readModel reads an ONNX file.
func readModel(file string, o onnx.ImportOptions) (*onnx.Imported, error) {
	if losses := job.Standard().Losses; o.Loss != "" && !slices.Contains(losses, o.Loss) {
		return nil, usage("--loss: %q is not allowed (want %s)", o.Loss, strings.Join(losses, ", "))
	}
	content, err := onnx.ReadFile(file)
	if err != nil {
		return nil, exit(codeData, err)
	}
	files, err := onnx.ExternalData(file)
	if err != nil {
		return nil, exit(codeData, err)
	}
	model, err := onnx.Import(content, files, o)
	if is[*onnx.OpenShape](err) {
		return nil, usage("%s: %w (specify it with --shape, such as 224,224,3)", file, err)
	}
	if err != nil {
		return nil, exit(codeData, fmt.Errorf("%s: %w", file, err))
	}
	return model, nil
}

// publishedModel returns the published model that path refers to, if it is a directory, a config.json, or a name on the Hub. dir is
// where its job is written by default.
func publishedModel(path string) (model, dir string, ok bool) {
	switch info, err := os.Stat(path); {
	case filepath.Base(path) == family.ConfigFile:
		return filepath.Dir(path), filepath.Dir(path), true
	case filepath.Ext(path) != ".onnx" && hub.IsName(path, ""):
		name, _, _ := strings.Cut(path, "@")
		return path, filepath.Base(name), true
	default:
		return path, path, err == nil && info.IsDir()
	}
}

// importPublished writes the job of dlnode init --from into dir, with placeholders for the data. The model's files stay where they are.
func importPublished(ctx context.Context, m *Main, model, dir string) error {
	if !run.IsPublished(model) {
		if _, findErr := locate.Find(model); findErr == nil {
			return exit(codeData, fmt.Errorf("%s: this is a dlnode run (to start from its weights, add %s to a job)",
				model, advice.Set("weights.from", model)))
		}
		return exit(codeData, fmt.Errorf("%s: expected an ONNX file, or a directory with the %s of a Hugging Face model", model, family.ConfigFile))
	}
	r := draft.Request{Name: rundir.Name(dir), File: filepath.Join(dir, importedJob), From: model, Env: m.dataEnv()}
	if _, err := os.Lstat(r.File); err == nil {
		return usage("%s already exists: specify another directory after %s", r.File, model)
	}
	text, summary, err := r.WithoutData(ctx)
	if err != nil {
		return exit(codeData, err)
	}
	if err := writeNew(r.File, []byte(text)); err != nil {
		return err
	}
	m.stdout.printf("%s: %s\nSet the job's data field to your dataset, then start training:\n  %s\n",
		r.File, summary, advice.Dlnode("train", r.File))
	return nil
}
