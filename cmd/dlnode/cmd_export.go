package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/interop/onnx"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// exportCommand is dlnode export.
type exportCommand struct {
	*Main
	onnx.Options
	adapter bool
	raw     bool
	eval    bool
	dtype   string

	dtypeGiven bool
}

func newExportCommand(m *Main) *cobra.Command {
	cmd := &exportCommand{Main: m, Options: onnx.Options{Version: release()}}
	c := &cobra.Command{
		Use:   "export CHECKPOINT FILE|DIR/",
		Short: "Export a model to ONNX, GGUF, safetensors or Hugging Face format",
		Long: "Export the model of a checkpoint. The name of the output selects the format:\n\n" +
			"  FILE.onnx         the model for inference in Python, C++, browsers and on phones, including the scaling\n" +
			"                    of pixels and numeric columns\n" +
			"  FILE.gguf         a language model with its tokenizer and chat template, for llama.cpp, and FILE.Modelfile\n" +
			"                    for Ollama; CHECKPOINT can also be a published model, an exported directory or an adapter\n" +
			"  FILE.safetensors  the weights without the graph\n" +
			"  DIR/              a fine-tuned published model (a job with pretrained), in the format in which\n" +
			"                    transformers, sentence-transformers or timm loads it\n\n" +
			"Except in GGUF, the weights of a published model keep their original names and layouts. Other files store the\n" +
			"preprocessing in their metadata. LoRA adapters are merged into their base weights.\n" +
			"An earlier export is replaced, but no file that the run needs.\n\n" +
			checkpointHelp,
		RunE: does(cmd.run),
	}
	c.PreRun = func(*cobra.Command, []string) { cmd.dtypeGiven = c.Flags().Changed("dtype") }
	c.Flags().BoolVar(&cmd.adapter, "adapter", false, "write only the LoRA adapters to DIR/, in the format of PEFT, or to FILE.gguf, for llama.cpp")
	c.Flags().BoolVar(&cmd.raw, "raw", false, "write the checkpoint's model.safetensors, whose SHA-256 the run prints, to FILE.safetensors: float32, with adapters unmerged")
	c.Flags().StringVar(&cmd.dtype, "dtype", "float32", "`type` of a published model's weights: float32, bfloat16, float16, q8_0 (only GGUF, and its default for a quantized base), or auto for the published one, which keeps the size of a quantized base in GGUF")
	c.Flags().BoolVar(&cmd.eval, "eval", false, "also compute the held-out loss of FILE.gguf, beside that of the run and its base")
	c.Flags().IntVar(&cmd.Opset, "opset", onnx.DefaultOpset, fmt.Sprintf("ONNX opset `version`, %d to %d; older runtimes support only older versions", onnx.OldestOpset, onnx.NewestOpset))
	c.Flags().IntSliceVar(&cmd.Input, "shape", nil, "input `shape`, such as 28,28,1, if the checkpoint does not record it")
	return withThreads(c)
}

func (cmd *exportCommand) run(ctx context.Context, args []string) error {
	to := args[1]
	ext := strings.ToLower(filepath.Ext(to))
	dtype := gguf.TypeNamed(cmd.dtype)
	if dtype != nil {
		cmd.dtype = dtype.DType
	}
	switch {
	case dtype == nil && strings.HasPrefix(strings.ToLower(cmd.dtype), "q"):
		return usage("--dtype: %q is not allowed (want float32, bfloat16, float16, q8_0 or auto); auto keeps the types of a quantized base, "+
			"and llama.cpp's llama-quantize makes other types from an export in float16", cmd.dtype)
	case dtype == nil && cmd.dtype != family.PublishedDType:
		return usage("--dtype: %q is not allowed (want float32, bfloat16, float16, q8_0 or auto)", cmd.dtype)
	case dtype == gguf.Q8 && ext != ".gguf":
		return usage("%s: --dtype q8_0 needs a file whose name ends in .gguf", to)
	case cmd.eval && (ext != ".gguf" || cmd.adapter):
		return usage("%s: --eval measures a whole model in a file whose name ends in .gguf", to)
	case cmd.raw && (ext != ".safetensors" || cmd.dtype != "float32"):
		return usage("%s: --raw writes a float32 file whose name ends in .safetensors", to)
	case ext == "":
	case ext == ".gguf":
	case cmd.adapter:
		return usage("%s: --adapter writes a directory or a GGUF file; end its name with / or .gguf", to)
	case ext != ".onnx" && ext != ".safetensors": // it may be something that the user did not want to replace
		return usage("%s: the file name must end in .onnx or .gguf, or in .safetensors to export only the weights, or in / for a directory", to)
	case cmd.Opset < onnx.OldestOpset || cmd.Opset > onnx.NewestOpset:
		return usage("--opset: %d is not allowed (want %d to %d)", cmd.Opset, onnx.OldestOpset, onnx.NewestOpset)
	}
	if err := protectRun(to, args[0]); err != nil {
		return err
	}
	replaces := holdsExport(to)
	err := cmd.write(ctx, args[0], to)
	if err == nil && replaces {
		cmd.notef("replaced the earlier export %s", to)
	}
	return err
}

// holdsExport reports whether a path is a file, or a directory with a model or an adapter.
func holdsExport(path string) bool {
	if filepath.Ext(path) != "" {
		return files.Exists(path)
	}
	return files.Exists(filepath.Join(path, family.ConfigFile)) || files.Exists(filepath.Join(path, family.AdapterFile))
}

// write exports a model in the format that the name of the output selects.
func (cmd *exportCommand) write(ctx context.Context, from, to string) error {
	ext := strings.ToLower(filepath.Ext(to))
	if ext == ".gguf" && !cmd.adapter {
		return cmd.writeGGUF(ctx, from, to)
	}
	run, err := cmd.openRun(from)
	if err != nil {
		return err
	}
	if err := cmp.Or(run.CheckIsModel(), exit(codeData, run.CheckUnharmed())); err != nil {
		return err
	}
	cmd.noteUnfinished(run)
	tuned, err := family.Restore(run.Snapshot)
	switch {
	case cmd.raw:
		return cmd.writeRaw(run, to)
	case cmd.dtype != "float32" && (err != nil || cmd.adapter || ext == ".onnx"):
		return usage("--dtype applies only to the merged weights of a published model; adapters and other files are float32")
	case ext == ".onnx":
		err = cmd.writeONNX(run, to)
	case ext == ".gguf" && err != nil:
		return usage("%s: %w, so llama.cpp does not know its architecture", run.Path, err)
	case ext == ".gguf":
		return cmd.writeGGUFAdapter(run, tuned, to)
	case err == nil:
		return cmd.writePublished(ctx, run, tuned, to)
	case ext != "":
		err = cmd.writeWeights(run, to)
	case errors.Is(err, family.ErrNoOrigin):
		return usage("%s: %w, so the file name must end in .onnx, or in .safetensors to export only the weights", run.Path, err)
	default:
		return exit(codeData, fmt.Errorf("%s: %w", run.Path, err))
	}
	if errors.Is(err, onnx.ErrShape) {
		return fmt.Errorf("%w (specify it with --shape, such as 28,28,1)", err)
	}
	return err
}

// writePublished writes a fine-tuned published model, its adapters or its weights, and prints what was written.
func (cmd *exportCommand) writePublished(ctx context.Context, r *run.Run, tuned *family.Run, to string) error {
	write, directory := tuned.Export, filepath.Ext(to) == ""
	tuned.DType = cmd.dtype
	if cmd.adapter {
		write = tuned.ExportAdapter
	} else if !directory {
		write = tuned.ExportWeights
	}
	if directory || cmd.dtype == family.PublishedDType {
		if err := locate.ReadBase(ctx, tuned, r.Path, cmd.dataEnv()); ctx.Err() != nil {
			return dataError(ctx, ctx.Err())
		} else if err != nil {
			cmd.notef("warning: the export may lack published files that a run does not store, such as LICENSE and tokenizer.model: %v", err)
		}
	}
	notes, err := write(to)
	if err != nil {
		return err
	}
	for _, note := range notes {
		cmd.notef("%s", note)
	}
	cmd.stdout.printf("%s: %s, as fine-tuned in %s\n", to, tuned.Name, r.Path)
	return nil
}

// writeRaw writes the file model.safetensors of a checkpoint, which need not store it.
func (cmd *exportCommand) writeRaw(r *run.Run, file string) error {
	content := tensorfile.NewEncoder(r.Snapshot.Model)
	if err := files.Write(file, content); err != nil {
		return err
	}
	cmd.stdout.printf("%s: %s, model.safetensors of %s\n", file, byteCount(content.Size()), r.Path)
	return nil
}

func (cmd *exportCommand) writeWeights(r *run.Run, file string) error {
	if _, err := os.Stat(filepath.Join(filepath.Dir(file), family.ConfigFile)); err == nil {
		cmd.notef("warning: %s has dlnode's tensor names, which transformers and sentence-transformers do not load "+
			"(to export a model for them, train a job with pretrained, and export it to a directory)", file)
	}
	var content bytes.Buffer
	tensors, err := onnx.WriteWeights(&content, r.Snapshot, cmd.Options)
	if err != nil {
		return usage("%s: %w", r.Path, err)
	}
	if err := files.Write(file, bytes.NewReader(content.Bytes())); err != nil {
		return err
	}
	cmd.stdout.printf("%s: %s, %d tensors of %s\n", file, byteCount(int64(content.Len())), tensors, r.Path)
	return nil
}

// writeONNX writes the model, and prints how to run it.
func (cmd *exportCommand) writeONNX(r *run.Run, file string) error {
	model, err := onnx.Export(r.Snapshot, cmd.Options)
	if err != nil {
		return usage("%s: %w", r.Path, err)
	}
	content, err := model.Encode()
	if err != nil {
		return exit(codeData, err)
	}
	if err := files.Write(file, bytes.NewReader(content)); err != nil {
		return err
	}
	var t table
	for _, in := range model.Inputs {
		t.add("input", in.Name, in.Type, batchOf(in.Shape), in.Content)
	}
	for _, out := range model.Outputs {
		t.add("output", out.Name, out.Type, batchOf(out.Shape), out.Content)
	}
	cmd.stdout.printf("%s: %s, the model of %s\n\n", file, byteCount(int64(len(content))), r.Path)
	cmd.stdout.table(t)
	cmd.stdout.printf("\nIn Python, with onnxruntime installed:\n\n%s", model.Python(file))
	return nil
}

// batchOf writes the shape of a batch of samples.
func batchOf(shape []int) string {
	return "[batch, " + strings.ReplaceAll(strings.Trim(fmt.Sprint(shape), "[]"), " ", ", ") + "]"
}
