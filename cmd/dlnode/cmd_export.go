package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/exchange/onnx"
	"github.com/dlnode/dlnode/internal/family"
)

func (m *Main) newExportCommand() *cobra.Command {
	o := onnx.Options{Version: release()}
	adapter := false
	c := &cobra.Command{
		Use:   "export CHECKPOINT FILE|DIR/",
		Short: "Export a model to ONNX, safetensors or Hugging Face format",
		Long: "Export the model of a checkpoint. The name of the output selects the format:\n\n" +
			"  FILE.onnx         the model for inference in Python, C++, browsers and on phones, including the scaling\n" +
			"                    of pixels and numeric columns\n" +
			"  FILE.safetensors  the weights without the graph\n" +
			"  DIR/              a fine-tuned published model (a job with pretrained), in the format in which\n" +
			"                    transformers, sentence-transformers or timm loads it\n\n" +
			"The weights of a published model keep their original names and layouts. Other files store the preprocessing\n" +
			"in their metadata. LoRA adapters are merged into their base weights. Existing files are replaced.\n" +
			checkpointHelp,
		Args: takes("CHECKPOINT", "FILE|DIR/"),
		RunE: func(_ *cobra.Command, args []string) error {
			if !adapter {
				return m.export(args[0], args[1], o)
			}
			if filepath.Ext(args[1]) != "" {
				return usage("%s: --adapter writes a directory; end its name with /", args[1])
			}
			return m.exportDirectory(args[0], args[1], (*family.Run).ExportAdapter)
		},
	}
	c.Flags().BoolVar(&adapter, "adapter", false, "write only the LoRA adapters to DIR/, in the format of PEFT")
	c.Flags().IntVar(&o.Opset, "opset", onnx.DefaultOpset, fmt.Sprintf("ONNX opset `version`, %d to %d; older runtimes support only older versions", onnx.OldestOpset, onnx.NewestOpset))
	c.Flags().IntSliceVar(&o.Input, "shape", nil, "input `shape`, such as 28,28,1, if the checkpoint does not record it")
	return c
}

func (m *Main) export(path, file string, o onnx.Options) error {
	ext := filepath.Ext(file)
	if ext == ".gguf" {
		return usage("%s: to get a GGUF file, export to a directory, such as tuned/, and convert that with convert_hf_to_gguf.py of llama.cpp", file)
	}
	if ext != ".onnx" && ext != ".safetensors" {
		if ext != "" { // it may be something that the user did not want to replace
			return usage("%s: the file name must end in .onnx, or in .safetensors to export only the weights, or in / for a directory", file)
		}
		return m.exportDirectory(path, file, (*family.Run).Export)
	}
	if o.Opset < onnx.OldestOpset || o.Opset > onnx.NewestOpset {
		return usage("--opset: %d is not allowed (want %d to %d)", o.Opset, onnx.OldestOpset, onnx.NewestOpset)
	}
	snap, at, err := m.loadCheckpoint(path)
	if err != nil {
		return err
	}
	write := m.exportModel
	if ext == ".safetensors" {
		write = m.exportWeights
	}
	err = write(snap, at, file, o)
	if errors.Is(err, onnx.ErrShape) {
		return fmt.Errorf("%w (specify it with --shape, such as 28,28,1)", err)
	}
	return err
}

// exportDirectory writes a fine-tuned published model to a directory.
func (m *Main) exportDirectory(path, dir string, write func(*family.Run, string) ([]string, error)) error {
	snap, at, err := m.loadCheckpoint(path)
	if err != nil {
		return err
	}
	run, err := family.Restore(snap)
	if errors.Is(err, family.ErrNoOrigin) {
		return usage("%s: %w, so the file name must end in .onnx, or in .safetensors to export only the weights", at, err)
	}
	if err != nil {
		return exit(codeData, fmt.Errorf("%s: %w", at, err))
	}
	return m.exportPublished(run, at, dir, write)
}

// exportPublished writes a fine-tuned published model, and prints what was written.
func (m *Main) exportPublished(run *family.Run, at, to string, write func(*family.Run, string) ([]string, error)) error {
	notes, err := write(run, to)
	if err != nil {
		return err
	}
	for _, note := range notes {
		m.notef("%s", note)
	}
	_, err = fmt.Fprintf(m.Stdout, "%s: %s, as fine-tuned in %s\n", to, run.Name, at)
	return err
}

func (m *Main) exportModel(snap *checkpoint.Snapshot, at, file string, o onnx.Options) error {
	model, err := onnx.Export(snap, o)
	if err != nil {
		return usage("%s: %w", at, err)
	}
	content, err := model.Encode()
	if err != nil {
		return exit(codeData, err)
	}
	if err := writeOutput(file, content); err != nil {
		return err
	}
	return m.printExport(at, file, int64(len(content)), model)
}

func (m *Main) exportWeights(snap *checkpoint.Snapshot, at, file string, o onnx.Options) error {
	if run, err := family.Restore(snap); err == nil {
		return m.exportPublished(run, at, file, (*family.Run).ExportWeights)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), family.ConfigFile)); err == nil {
		m.notef("warning: %s has dlnode's tensor names, which transformers and sentence-transformers do not load "+
			"(to export a model for them, train a job with pretrained, and export it to a directory)", file)
	}
	var content bytes.Buffer
	tensors, err := onnx.WriteWeights(&content, snap, o)
	if err != nil {
		return usage("%s: %w", at, err)
	}
	if err := writeOutput(file, content.Bytes()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(m.Stdout, "%s: %s, %d tensors of %s\n", file, byteCount(int64(content.Len())), tensors, at)
	return err
}

// printExport prints what was written, and how to run it.
func (m *Main) printExport(at, file string, size int64, model *onnx.Model) error {
	fmt.Fprintf(m.Stdout, "%s: %s, the model of %s\n\n", file, byteCount(size), at)
	w := tabwriter.NewWriter(m.Stdout, 0, 8, 2, ' ', 0)
	for _, in := range model.Inputs {
		fmt.Fprintf(w, "input\t%s\t%s\t%s\t%s\n", in.Name, in.Type, batchOf(in.Shape), in.Content)
	}
	for _, out := range model.Outputs {
		fmt.Fprintf(w, "output\t%s\tfloat32\t%s\t%s\n", out.Name, batchOf(out.Shape), out.Content)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(m.Stdout, "\nIn Python, with onnxruntime installed:\n\n%s", model.Python(file))
	return err
}

// batchOf writes the shape of a batch of samples.
func batchOf(shape []int) string {
	return "[batch, " + strings.ReplaceAll(strings.Trim(fmt.Sprint(shape), "[]"), " ", ", ") + "]"
}
